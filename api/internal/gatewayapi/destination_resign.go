package gatewayapi

import (
	"net/http"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// setResignSecret checks a resignSecret, and stores it encrypted in the destination s. It does nothing if the secret is nil. The
// destination's tenant must have a data key.
func (req *request) setResignSecret(s *fsm.Source, given *string) *problem.Problem {
	if given == nil {
		return nil
	}
	secret, p := req.checkResignSecret(s, *given)
	if p != nil {
		return p
	}
	key, p := req.dataKey(s.Tenant)
	if p != nil {
		return p
	}
	sealResignSecret(key, s, secret)
	return nil
}

func sealResignSecret(key *envelope.DataKey, s *fsm.Source, secret string) {
	s.ResignSecret = nil
	if secret != "" {
		s.ResignSecret = key.Seal(delivery.ResignPurpose(s), []byte(secret))
	}
}

// checkResignSecret returns the secret without spaces and quotes around it. It refuses a secret that cannot sign the attempts of s.
func (req *request) checkResignSecret(s *fsm.Source, given string) (string, *problem.Problem) {
	if given == "" {
		return "", nil
	}
	origin := s
	if parent := req.Node().Directory().Source(s.Tenant, s.Parent); parent != nil {
		origin = parent
	}
	adapter, _ := sourceToValidate(origin)     // checkOptions reports the error
	isPlanned := s.Parent != "" && origin == s // in a dry run, a destination's source may not exist yet

	switch err := webhook.CheckResign(adapter); {
	case s.Provider == fsm.OwnProvider:
		return "", problem.InvalidField.New("resignSecret is not taken: %s has no format of its own", s.Provider)
	case err != nil:
		return "", problem.InvalidField.New("resignSecret is not taken: this source of %s %s", s.Provider, err)
	case !origin.Raw && !isPlanned:
		return "", problem.InvalidField.New("resignSecret needs a source with raw, because only that delivers the provider's own body")
	case s.CallbackURL == fsm.ListenerURL && webhook.SignsURL(adapter):
		return "", problem.InvalidField.New("resignSecret is not taken: %s signs the URL, which only the listener knows", s.Provider)
	}

	secret := input.Value(given)
	if p := checkSecret(origin, secret, "resignSecret"); p != nil {
		return "", p
	}
	if _, err := webhook.Resign(adapter, &webhook.Request{Header: http.Header{}}, secret, "id"); err != nil {
		return "", problem.InvalidField.New("resignSecret cannot sign: it must be a secret that begins with whsec_")
	}
	return secret, nil
}
