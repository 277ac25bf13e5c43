package judge

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// operation is a claim, save, renewal or release, as the gateway parses it from a request. The gateway is the test's proxy
// between a client process and the cluster.
type operation struct {
	kind                  string
	fence                 uint64 // of the lock that the token or the owner held when the request arrived
	Key, Token            string
	Owner, Fingerprint    string
	AtMostOnce, Reconcile bool
	NewAttempt            bool
	WaitMs                int64
}

func (o operation) protection() protection {
	switch {
	case o.Reconcile:
		return byReconcile
	case o.AtMostOnce:
		return byAtMostOnce
	default:
		return unprotected
	}
}

// holder names a lock, either by its token or by its owner.
type holder struct{ key, token, owner string }

// findFences must run before the operations are forwarded, because a release by owner may miss a lock that is granted later.
func (g *gateway) findFences(operations []operation) {
	for i, o := range operations {
		h := holder{key: o.Key, token: o.Token}
		if o.kind == "release" && o.Token == "" {
			h.owner = o.Owner
		}
		if fence, ok := g.fences.Load(h); ok {
			operations[i].fence = fence.(uint64)
		}
	}
}

var routes = map[string]string{
	"POST /v1/record": "claim", "PUT /v1/record": "save", "POST /v1/record/renew": "renew", "POST /v1/record/release": "release",
}

// operationsOf returns the operations of a single request or of a batch, and nothing for other requests. It ignores a body
// that it cannot parse, because the cluster refuses such a request.
func operationsOf(r *http.Request, body []byte) (all []operation) {
	single := operation{kind: routes[r.Method+" "+r.URL.Path]}
	if single.kind != "" && json.Unmarshal(body, &single) == nil {
		return []operation{single}
	}
	var batch struct{ Operations []map[string]operation }
	_ = json.Unmarshal(body, &batch)
	for _, one := range batch.Operations {
		for kind, o := range one {
			o.kind = kind
			all = append(all, o)
		}
	}
	return all
}

// verdict is the cluster's response to an operation.
type verdict struct {
	OK, Locked, Cached, Takeover bool
	SoleOwner                    bool
	Token, Code                  string
	Fence                        uint64
	LeaseMs                      int64
	EarlierAttemptAt             time.Time
}

// lostLock reports whether the cluster refused a save because the caller does not hold the lock.
func (v verdict) lostLock(status int) bool {
	if v.Code == "" {
		return false
	}
	return status == http.StatusConflict || v.Code == "lock_lost" || v.Code == "already_completed"
}

// note records the outcome of each operation of a request. The response is nil if the cluster gave none.
func (g *gateway) note(operations []operation, asked moment, status int, response []byte) {
	var all struct {
		verdict
		Results []verdict
	}
	_ = json.Unmarshal(response, &all) // after an error the verdicts stay empty
	for i, o := range operations {
		v := all.verdict
		if i < len(all.Results) {
			v = all.Results[i]
		}
		// The middleware prefixes each key with the principal and a colon. Remove that prefix.
		key := o.Key[strings.IndexByte(o.Key, ':')+1:]
		e := event{process: g.process.name, asked: asked, fence: o.fence, lease: time.Duration(v.LeaseMs) * time.Millisecond}
		if o.kind == "release" {
			g.process.subject.journal.add(key, event{at: asked, kind: releasing, process: e.process, fence: e.fence})
		}
		if o.NewAttempt {
			g.process.subject.journal.add(key, event{at: asked, kind: announcing, process: e.process, fence: e.fence})
		}
		switch {
		case v.Locked:
			g.fences.Store(holder{key: o.Key, token: v.Token}, v.Fence)
			if o.Owner != "" {
				g.fences.Store(holder{key: o.Key, owner: o.Owner}, v.Fence)
			}
			e.kind = granted
			e.fence = v.Fence
			e.protection = o.protection()
			e.fingerprint = o.Fingerprint
			e.takeover = v.Takeover
			e.soleOwner = v.SoleOwner
			e.detail = fmt.Sprint("takeover ", v.Takeover)
			if !v.EarlierAttemptAt.IsZero() {
				e.earlierAttempt = v.EarlierAttemptAt.Sub(epoch)
			}
			if hook := g.onGrant.Load(); hook != nil {
				(*hook)(key)
			}
		case v.OK && o.kind != "claim":
			e.kind = map[string]kind{"save": saved, "renew": renewed, "release": released}[o.kind]
		case o.kind == "save" && v.lostLock(status):
			e.kind = superseded
			e.detail = v.Code
		case v.Code == "key_blocked":
			e.kind = blocked
		case v.Cached:
			e.kind = noted
			e.detail = "claim: completed"
		case o.kind == "claim" && v.Code == "" && response != nil:
			e.kind = noted
			e.detail = "claim: held by another"
		default:
			e.kind = noted
			e.detail = o.kind + ": " + cmp.Or(v.Code, fmt.Sprint("no verdict, status ", status))
		}
		g.process.subject.journal.add(key, e)
	}
}
