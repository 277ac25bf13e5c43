// Package signin says who is signed in to the Backoffice. The Backoffice and the pipeline share it, so that neither imports the other.
package signin

import (
	"cmp"
	"strconv"
)

// Caller is the person who is signed in. The API looks it up again for each request, so it never says more than the API allows.
type Caller struct {
	// Tenant is the slug of the tenant whose pages the caller may see. "" is the admin, who may see all.
	Tenant string `json:"t,omitempty"`
	// Key is the id of the API key that was used to sign in, or to make the link. It is "" if that was the admin token.
	Key string `json:"k,omitempty"`
	// Link is the id of the link by which the caller signed in, or "".
	Link string `json:"l,omitempty"`
	// Name is who the link is for. It may be "".
	Name string `json:"n,omitempty"`
	// Scopes are those of a tenant's link.
	Scopes []string `json:"s,omitempty"`
	// MadeAt is when the caller signed in, or the link was made, in Unix seconds.
	MadeAt int64 `json:"m"`
	// Session is the id of a session that began without a link.
	Session string `json:"i,omitempty"`
	// Until is when the session is going to end, in Unix seconds. It is set only while a link is used up.
	Until int64 `json:"-"`
}

// Operator is the Tenant of a Caller who has signed in with the operator token. No tenant can have this slug, so a node of an
// earlier release refuses the session. That node would ignore a new field, and take the caller for the admin.
const Operator = "*operator"

// SessionID returns the name under which the cluster remembers that the session has ended. A cookie of an older release has none, so
// its key and time stand in.
func (c *Caller) SessionID() string {
	return cmp.Or(c.Link, c.Session, c.Key+"@"+strconv.FormatInt(c.MadeAt, 10))
}
