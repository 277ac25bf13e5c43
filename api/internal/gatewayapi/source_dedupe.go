package gatewayapi

import (
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

// defaultDedupe gives a new source the default setting, as soon as all nodes can store it.
func (req *request) defaultDedupe(s *fsm.Source) {
	if s.Dedupe == fsm.DedupeUnset && s.Provider != fsm.OwnProvider && req.Node().Directory().HasLevel(fsm.Level6) {
		s.Dedupe = fsm.DedupeAuto
	}
}

// checkDedupe refuses a setting that the source or the cluster cannot have.
func (req *request) checkDedupe(s *fsm.Source) *problem.Problem {
	switch {
	case s.Dedupe == fsm.DedupeUnset:
		return nil
	case s.Provider == fsm.OwnProvider:
		return problem.InvalidField.New("dedupe is not taken: the source of %s receives no webhooks", fsm.OwnProvider)
	case !req.Node().Directory().HasLevel(fsm.Level6):
		return problem.UpgradePending.New("dedupe needs feature level %d: upgrade all nodes first; nothing was changed", fsm.Level6)
	}
	return nil
}

// dedupeWarningOf warns of a source that trusts a guessed id, or ignores the query, although nobody has chosen that.
func (req *request) dedupeWarningOf(s *fsm.Source) string {
	if s.Dedupe != fsm.DedupeUnset || s.Parent != "" || !req.Node().Directory().HasLevel(fsm.Level6) {
		return ""
	}
	switch adapter, _ := webhook.NewSource(s.Provider, s.Options, nil); { // unreadable options give a source without a provider
	case adapter.IgnoresQuery():
		return "events with equal bodies are dropped even if their queries differ; set dedupe to auto, or to id if retries change the query"
	case adapter.GuessesIDs():
		return "events that share an id are dropped even if they differ; set dedupe to auto, or to id if the sender's ids are unique"
	}
	return ""
}
