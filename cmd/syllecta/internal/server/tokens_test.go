package server

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	tokenA = "the-first-secret-token"
	tokenB = "the-second-secret-token"
	tokenC = "the-third-secret-token"
)

func tokenSettings(t *testing.T, admin, operator string) settings.Node {
	t.Helper()
	dir := t.TempDir()
	s := settings.Node{AdminTokenFile: filepath.Join(dir, "admin"), OperatorTokenFile: filepath.Join(dir, "operator")}
	write(t, s.AdminTokenFile, admin)
	write(t, s.OperatorTokenFile, operator)
	if err := ReadTokens(&s, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	return s
}

// TestTokensFollowTheirFiles begins each case with the admin token A and the operator token B.
func TestTokensFollowTheirFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		files, want tokenPair
		errors      int
	}{
		"a new admin token":                 {tokenPair{tokenC, tokenB}, tokenPair{tokenC, tokenB}, 0},
		"a new operator token":              {tokenPair{tokenA, tokenC}, tokenPair{tokenA, tokenC}, 0},
		"the two are swapped":               {tokenPair{tokenB, tokenA}, tokenPair{tokenB, tokenA}, 0},
		"an empty file":                     {tokenPair{"", tokenB}, tokenPair{tokenA, tokenB}, 1},
		"the two are equal":                 {tokenPair{tokenB, tokenB}, tokenPair{tokenA, tokenB}, 1},
		"a new token beside a short one":    {tokenPair{tokenC, "short"}, tokenPair{tokenC, tokenB}, 1},
		"equal to the token that must stay": {tokenPair{tokenB, "short"}, tokenPair{tokenA, tokenB}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := tokenSettings(t, tokenA, tokenB)
				var log strings.Builder
				tokens := newReloadedTokens(s, api.CheckTokens, slog.New(slog.NewTextHandler(&log, nil)))
				defer tokens.watch()()
				write(t, s.AdminTokenFile, c.files.admin)
				write(t, s.OperatorTokenFile, c.files.operator)
				time.Sleep(time.Second)
				if got := tokens.current(); got != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
				time.Sleep(3 * time.Second)
				synctest.Wait()
				if got := strings.Count(log.String(), "the old one stays in use"); got != c.errors {
					t.Errorf("got %d errors, want %d: %s", got, c.errors, log.String())
				}
				if strings.Contains(log.String(), "secret-token") {
					t.Errorf("the log has a token: %s", log.String())
				}
			})
		})
	}
}

func TestFileChecksFindEqualTokens(t *testing.T) {
	t.Parallel()
	s := tokenSettings(t, tokenA, tokenA)
	var got []string
	for _, check := range fileChecks(s) {
		if err := check(); err != nil {
			got = append(got, err.Error())
		}
	}
	want := s.OperatorTokenFile + ": the operator token is the same as the admin token"
	if len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("got %q, want one error with %q", got, want)
	}
}
