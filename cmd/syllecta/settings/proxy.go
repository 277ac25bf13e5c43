package settings

import (
	"fmt"

	"github.com/syllecta/syllecta/api/webhook/delivery"
)

// setCallbackProxy sets the outgoing proxy. An empty value means no proxy.
func (n *Node) setCallbackProxy(value string) bool {
	var err error
	if value != "" {
		n.CallbackProxy, err = delivery.ParseProxyURL(value)
	}
	return err == nil
}

// shownProxy returns a proxy's URL without its credentials. It hides an invalid URL completely, because any part of that may
// be a password.
func shownProxy(value string) string {
	u, err := delivery.ParseProxyURL(value)
	if err != nil {
		return "(hidden)"
	}
	u.User = nil
	return u.String()
}

// reconcileProxy refuses settings of the outgoing proxy that would have no effect.
func (n *Node) reconcileProxy(named func(string) string) error {
	proxy := n.CallbackProxy
	file := n.CallbackProxyPasswordFile
	if proxy == nil && n.CallbackProxyResolves {
		return fmt.Errorf("%s: also requires --callback-proxy", named("callback-proxy-resolves"))
	}
	if file == "" {
		return nil
	}
	if proxy == nil || proxy.User.Username() == "" {
		return fmt.Errorf("%s: also requires --callback-proxy with a user, such as http://user@host:3128",
			named("callback-proxy-password-file"))
	}
	if _, given := proxy.User.Password(); given {
		return fmt.Errorf("%s: %s already contains a password; set the password in only one place",
			named("callback-proxy-password-file"), named("callback-proxy"))
	}
	return nil
}
