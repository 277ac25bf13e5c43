//go:build go1.27

package headerlimit

import (
	"math"
	"net/http"
)

func liftValueCount(s *http.Server) { s.MaxHeaderValueCount = math.MaxInt32 }
