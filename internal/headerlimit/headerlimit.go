// Package headerlimit keeps the limit of a server's request headers the same with every version of Go.
//
// From Go 1.27 on, net/http refuses a request with more than 500 header values. The nodes and the proxy accept such a request while
// it is within their limit of bytes, and a newer compiler must not change that.
package headerlimit

import "net/http"

// ByBytesOnly lifts the limit on the number of header values, so that only s.MaxHeaderBytes applies. It returns s.
func ByBytesOnly(s *http.Server) *http.Server {
	liftValueCount(s)
	return s
}
