package idempotency

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// isFailure reports whether a response with this status leaves it open whether the handler did its work.
func isFailure(status int) bool {
	return status == http.StatusRequestTimeout || status >= http.StatusInternalServerError
}

func (config *Config) checkReleaseStatuses() error {
	if config.ReleaseStatuses != nil && !config.AtMostOnce {
		return errors.New("idempotency: ReleaseStatuses requires AtMostOnce")
	}
	for _, status := range config.ReleaseStatuses {
		if !isFailure(status) || status > 599 {
			return fmt.Errorf("idempotency: ReleaseStatuses contains %d; each status must be 408, or 500 to 599", status)
		}
		if config.KeepServerErrors && status != http.StatusRequestTimeout {
			return fmt.Errorf("idempotency: ReleaseStatuses contains %d, but KeepServerErrors saves every 5xx", status)
		}
	}
	return nil
}

// countsAsCrash reports whether the middleware must treat a response that it does not save like a crash of the handler. That
// applies only with the option AtMostOnce. The key is then not released, so that the handler does not run again.
func (m *middleware) countsAsCrash(working context.Context, a attempt, status int) bool {
	if !m.AtMostOnce || !isFailure(status) {
		return false
	}
	if a.calls.interrupted(working) {
		return true
	}
	// Without ReleaseStatuses, the middleware guesses that only 502 and 504 may mean that the work was done. Existing
	// programs rely on this guess.
	if m.ReleaseStatuses == nil {
		return status == http.StatusBadGateway || status == http.StatusGatewayTimeout
	}
	return !slices.Contains(m.ReleaseStatuses, status)
}

// warnOfGuess logs a warning if a failed response releases a key while AtMostOnce is set and ReleaseStatuses is not. The
// middleware has then only guessed that the work had no effect. It logs the warning only once.
func (m *middleware) warnOfGuess(ctx context.Context, status int) {
	isGuess := m.AtMostOnce && m.ReleaseStatuses == nil && isFailure(status)
	if !isGuess {
		return
	}
	m.guessed.Do(func() {
		m.Logger.WarnContext(ctx, "released a protected key after a failure, so the work may run twice; "+
			"set ReleaseStatuses to the statuses that guarantee that nothing happened, or to an empty list", "status", status)
	})
}
