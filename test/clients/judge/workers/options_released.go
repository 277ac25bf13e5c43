//go:build released

package main

import (
	"net/http"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// options returns no options, because the client of an earlier release has a fixed timeout.
func options() []syllecta.Option { return nil }

func newerOptions(job) []syllecta.ClaimOption { return nil }

// mount supports only net/http, because the Go module of an earlier release does not include the web frameworks.
func mount(_ string, protect func(http.Handler) http.Handler) http.Handler {
	return protect(http.HandlerFunc(handle))
}
