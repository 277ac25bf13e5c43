//go:build released

package main

import (
	"net/http"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// options is empty, because the timeout of a released client is fixed.
func options() []syllecta.Option { return nil }

func newerOptions(job) []syllecta.ClaimOption { return nil }

// mount knows only net/http, because the module of a release has no frameworks.
func mount(_ string, protect func(http.Handler) http.Handler) http.Handler {
	return protect(http.HandlerFunc(handle))
}
