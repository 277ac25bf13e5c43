package gatewayapi

import (
	"maps"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
)

// setHeaders checks and replaces the headers of a destination, unless given is nil. Its tenant must have a data key.
func (req *request) setHeaders(s *fsm.Source, given map[string]string) *problem.Problem {
	if given == nil {
		return nil
	}
	headers, p := checkHeaders(s, given)
	if p != nil {
		return p
	}
	key, p := req.dataKey(s.Tenant)
	if p != nil {
		return p
	}
	// A new ciphertext would end the destination's pause and close its breaker. Headers that cannot be decrypted are replaced.
	if stored, err := delivery.OpenHeaders(key, s); err != nil || !maps.Equal(stored, headers) {
		headers.Seal(key, s)
	}
	return nil
}

func checkHeaders(s *fsm.Source, given map[string]string) (delivery.Headers, *problem.Problem) {
	headers, err := delivery.NewHeaders(given)
	if err != nil {
		return nil, problem.InvalidField.New("headers: %s", err)
	}
	if len(headers) > 0 && s.CallbackURL == "" {
		return nil, problem.InvalidField.New("headers need a callbackUrl, because they are kept only for its host")
	}
	return headers, nil
}

// setCallback changes the URL of a destination. It returns the names of the headers that it has cleared, because they were given
// for another server.
func setCallback(s *fsm.Source, url string) (cleared []string) {
	if !delivery.KeepsHeaders(s.CallbackURL, url) {
		cleared, s.Headers, s.HeaderNames = s.HeaderNames, nil, nil
	}
	s.CallbackURL = url
	return cleared
}
