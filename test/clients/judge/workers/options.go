//go:build !released

package main

import (
	"errors"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

func options() []syllecta.Option {
	return []syllecta.Option{syllecta.WithTimeout(variable("JUDGE_TIMEOUT_MS"))}
}

func newerOptions(j job) (chosen []syllecta.ClaimOption) {
	if j.SafeErrors {
		chosen = append(chosen, syllecta.SafeErrors(func(err error) bool { return errors.Is(err, errDeclined) }))
	}
	if j.AnyCard {
		chosen = append(chosen, syllecta.ReconcileOthers())
	}
	if j.WithKeys {
		chosen = append(chosen, syllecta.AmbiguousLease(time.Second))
	}
	return chosen
}
