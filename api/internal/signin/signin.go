// Package signin describes who is signed in to the Backoffice. The Backoffice and the API's packages both use it, so that
// neither has to import the other.
package signin

import "cmp"

// Caller is the person who is signed in. The API looks up the caller's tenant and API key again for each request, so a
// Caller never grants more than the API allows.
type Caller struct {
	// Tenant is the slug of the tenant whose pages the caller may see. "" is the admin, who may see all.
	Tenant string `json:"t,omitempty"`
	// Key is the id of the API key that was used to sign in, or to make the sign-in link. It is "" if the admin token was
	// used instead.
	Key string `json:"k,omitempty"`
	// Link is the id of the link by which the caller signed in, or "".
	Link string `json:"l,omitempty"`
	// Name is the name of the person for whom the link was made. It may be "".
	Name string `json:"n,omitempty"`
	// Scopes are the permissions that a tenant's sign-in link grants.
	Scopes []string `json:"s,omitempty"`
	// MadeAt is when the caller signed in, or the link was made, in Unix seconds.
	MadeAt int64 `json:"m"`
	// Session is the id of a session that began without a link.
	Session string `json:"i,omitempty"`
	// Until is when the session is going to end, in Unix seconds. It is set only in the request that redeems a link.
	Until int64 `json:"-"`
	// TenantID is the public id of the tenant for which an admin has made the link, because a restored backup may use the slug
	// for another tenant. It is "" for all other callers, and for a link that a release before 0.14.0 has stored.
	TenantID string `json:"ti,omitempty"`
}

// Operator is the value of Caller.Tenant for a person who has signed in with the read-only operator token. No tenant can
// have this slug.
const Operator = "*operator"

// SessionID returns the id under which the cluster remembers that the session has ended.
func (c *Caller) SessionID() string { return cmp.Or(c.Link, c.Session) }

// Link is a sign-in link that works once. It signs a person in with the identity in the embedded Caller. The signed URL
// holds all fields of the Link, so no node needs to store them.
type Link struct {
	Caller
	Path string `json:"p,omitempty"` // the page that the link opens; "" means the first page that the person may see
	// SessionSeconds is how long the session lasts. 0 means the longest time that the Backoffice allows.
	SessionSeconds int64 `json:"d,omitempty"`
	// EndsAt is when the link stops working, in Unix seconds.
	EndsAt int64 `json:"e"`
}

// SignOutPath is a route of the API. A DELETE request to it ends the Caller's session.
const SignOutPath = "/v1/internal/session"
