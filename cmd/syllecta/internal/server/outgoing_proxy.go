package server

import (
	"bytes"
	"fmt"
	"net/url"

	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// outgoingProxy returns the proxy for deliveries, or nil. It also makes the API fetch the providers' certificates through
// that proxy, because a node that needs a proxy seldom has another route to the internet.
func outgoingProxy(s *settings.Node) (*delivery.Proxy, error) {
	if s.CallbackProxy == nil {
		return nil, nil
	}
	u := *s.CallbackProxy
	if file := s.CallbackProxyPasswordFile; file != "" {
		password, err := cluster.ReadSecretFile(file)
		if err != nil {
			return nil, fmt.Errorf("--callback-proxy-password-file: %w", err)
		}
		password = bytes.TrimSpace(password)
		if len(password) == 0 || bytes.ContainsRune(password, '\n') {
			return nil, fmt.Errorf("--callback-proxy-password-file: %s must contain the password on a single line", file)
		}
		u.User = url.UserPassword(u.User.Username(), string(password))
	}

	proxy := delivery.NewProxy(&u, s.CallbackProxyResolves, s.API.Logger)
	public, err := delivery.NewGuard(nil, nil)
	if err != nil {
		return nil, err
	}
	s.API.DialProvider = proxy.Dialer(public, true)
	return proxy, nil
}
