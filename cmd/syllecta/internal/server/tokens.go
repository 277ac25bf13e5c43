package server

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/internal/input"
)

// ReadTokens reads the admin token and the operator token from their files into s.API.
func ReadTokens(s *settings.Node, log *slog.Logger) (err error) {
	if s.AdminTokenFile != "" {
		if s.API.AdminToken, err = cli.ReadReloadedSecret("admin token", s.AdminTokenFile); err != nil {
			return err
		}
		warnOfQuotes(s.API.AdminToken, s.AdminTokenFile, log)
	}
	if s.OperatorTokenFile != "" {
		if s.API.OperatorToken, err = cli.ReadReloadedSecret("operator token", s.OperatorTokenFile); err != nil {
			return err
		}
	}
	return nil
}

func warnOfQuotes(adminToken, file string, log *slog.Logger) {
	if _, err := input.Secret(adminToken); err != nil {
		log.Warn("the admin token is enclosed in quotes, which are treated as part of the token", "file", file)
	}
}

// tokensReadEvery is the interval at which the token files are read. It is short enough for a new token to take effect
// within a second, even on a busy machine.
const tokensReadEvery = filesCheckedEvery / 2

type tokenPair struct{ admin, operator string }

// reloadedTokens keeps the API's tokens equal to the contents of their files. Every claim's credentials are compared with the
// tokens, and a claim must never wait for a file. So reloadedTokens reads the files in a goroutine, unlike [onDemand], which
// reads files when a value is needed. It reads both files each time, because the API validates the two tokens as a pair.
//
// mu serializes reloads, and guards the fields admin and operator. inUse holds the last pair of tokens that the API has
// accepted. A reload writes inUse under mu, and readers need no lock.
type reloadedTokens struct {
	set   func(admin, operator string) error // gives the API new tokens, unless the API refuses them
	log   *slog.Logger
	inUse atomic.Pointer[tokenPair]

	mu              sync.Mutex
	admin, operator tokenFile
}

// tokenFile is the file of one token.
type tokenFile struct {
	what   string
	path   string // "" if the token has no file
	failed string // the error that was logged last; "" after a success
}

// newReloadedTokens returns a reloadedTokens that starts with the tokens that ReadTokens has put into s.
func newReloadedTokens(s settings.Node, set func(admin, operator string) error, log *slog.Logger) *reloadedTokens {
	r := &reloadedTokens{
		set:      set,
		log:      log,
		admin:    tokenFile{what: "admin token", path: s.AdminTokenFile},
		operator: tokenFile{what: "operator token", path: s.OperatorTokenFile},
	}
	r.inUse.Store(&tokenPair{admin: s.API.AdminToken, operator: s.API.OperatorToken})
	return r
}

// current returns the tokens that the API accepts. It is safe for concurrent use.
func (r *reloadedTokens) current() tokenPair { return *r.inUse.Load() }

// watch reloads the tokens periodically until stop is called. stop does not wait for the goroutine, so that a hanging read
// cannot delay the end of the process.
func (r *reloadedTokens) watch() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for ctxtime.Sleep(ctx, tokensReadEvery) {
			r.reload(false)
		}
	}()
	return stop
}

// reloadNow reloads the tokens, and logs the result even if nothing has changed.
func (r *reloadedTokens) reloadNow() { r.reload(true) }

// reload reads both files. A token whose file is broken keeps its old value, so that the other token can still be replaced.
func (r *reloadedTokens) reload(alwaysLog bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	old := r.current()
	admin, adminErr := r.admin.readOr(old.admin)
	operator, operatorErr := r.operator.readOr(old.operator)
	adminChanged := admin != old.admin
	operatorChanged := operator != old.operator

	var refused error
	if adminChanged || operatorChanged {
		refused = r.use(tokenPair{admin: admin, operator: operator})
	}
	if adminChanged {
		adminErr = refused
	}
	if operatorChanged {
		operatorErr = refused
	}

	r.admin.report(r.log, adminErr, adminChanged, alwaysLog)
	r.operator.report(r.log, operatorErr, operatorChanged, alwaysLog)
	if adminChanged && refused == nil {
		warnOfQuotes(admin, r.admin.path, r.log)
	}
}

func (r *reloadedTokens) use(next tokenPair) error {
	if err := r.set(next.admin, next.operator); err != nil {
		return err
	}
	r.inUse.Store(&next)
	return nil
}

// readOr returns the token in the file. It returns the parameter `old` if the token has no file. If the file cannot be read,
// it returns `old` and the error.
func (f *tokenFile) readOr(old string) (string, error) {
	if f.path == "" {
		return old, nil
	}
	token, err := cli.ReadReloadedSecret(f.what, f.path)
	if err != nil {
		return old, err
	}
	return token, nil
}

// report logs the outcome of a reload if it is news: the token has changed, a broken file works again, or the error differs
// from the last one. If `always` is true, it logs any outcome.
func (f *tokenFile) report(log *slog.Logger, err error, changed, always bool) {
	if f.path == "" {
		return
	}
	if err != nil {
		if always || err.Error() != f.failed {
			log.Error("cannot reload the "+f.what+"; the old one stays in use", "file", f.path, "error", err)
		}
		f.failed = err.Error()
		return
	}
	if always || changed || f.failed != "" {
		log.Info("reloaded the " + f.what)
	}
	f.failed = ""
}
