//go:build !go1.27

package headerlimit

import "net/http"

func liftValueCount(*http.Server) {}
