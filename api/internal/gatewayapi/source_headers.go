package gatewayapi

import (
	"maps"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
)

// setHeaders checks the custom headers in the map `given`, and stores them encrypted in the destination s. It does nothing
// if the map is nil. The destination's tenant must have a data key.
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
	// If the headers are unchanged, keep their ciphertext. Encrypting them again would give a different ciphertext, which
	// would count as a change of the destination. Such a change ends the destination's pause and closes its circuit breaker.
	// Stored headers that cannot be decrypted are replaced.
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

// setCallback changes the URL of a destination. If the new URL names another server, setCallback clears the headers, which
// were meant for the old server, and returns their names.
func setCallback(s *fsm.Source, url string) (cleared []string) {
	if !delivery.KeepsHeaders(s.CallbackURL, url) {
		cleared = s.HeaderNames
		s.Headers = nil
		s.HeaderNames = nil
	}
	s.CallbackURL = url
	return cleared
}
