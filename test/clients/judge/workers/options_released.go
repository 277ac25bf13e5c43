//go:build released

package main

import syllecta "github.com/syllecta/syllecta/api/client"

// options is empty, because the timeout of a released client is fixed.
func options() []syllecta.Option { return nil }

func newerOptions(job) []syllecta.ClaimOption { return nil }
