package backoffice

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// keysPage shows the list of keys, the form for a new one, or the new key with its secret.
type keysPage struct {
	List *keyList
	Form *keyForm
	New  *createdKey
}

type keyList struct {
	Says string
	// Made is the key that a form had created before it was sent again.
	Made  string
	Rows  []keyRow
	Links []linkRow
}

type keyRow struct {
	ID, Name, Hint, May, Used, Ends string
	// State is set if the key ends soon, or has ended.
	State *state
	Ended bool
	// Revoke is the address of the question. It is "" for the key of the visitor, which cannot revoke itself.
	Revoke string
}

// keyScopes are the boxes of the form.
var keyScopes = []keyScope{
	{Name: "records:write", Label: "Use records", Note: "Claim, save, renew, forget"},
	{Name: "records:read", Label: "Read records", Note: "Look, and change nothing"},
	{Name: "events:read", Label: "Read events", Note: "With masked payloads"},
	{Name: "webhooks:write", Label: "Run webhooks", Note: "Sources and secrets; can replay payloads to any URL, and erase them"},
	{Name: "usage:read", Label: "Read usage", Note: "Counts by day"},
	{Name: "admin:tenant", Label: "Run the tenant", Note: "Keys and payload policy"},
}

type keyScope struct {
	Name, Label, Note string
	Ticked            bool
}

// keyPresets are the buttons that tick boxes.
var keyPresets = []keyPreset{
	{"Service", []string{"records:write", "records:read"}},
	{"Webhooks", []string{"events:read", "webhooks:write"}},
	{"Read only", []string{"records:read", "events:read", "usage:read"}},
}

type keyPreset struct {
	Name   string
	Scopes []string
}

// keyForm is the form for a new key, with what was typed. It offers no more than the visitor's own key has.
type keyForm struct {
	Says, Name string
	// Newest is the id of the tenant's newest key. If the form is sent again, the key that it has created is newer.
	Newest string
	// First is set if the tenant has no key, so there is no list to go back to.
	First   bool
	Presets []keyPreset
	Scopes  []keyScope
	// NoScope is set if no box was ticked.
	NoScope bool
	Ends    []keyEnd
}

// keyEnd is a choice of when the key ends. at is zero if it never does.
type keyEnd struct {
	Value, Label, Note string
	Chosen             bool
	at                 time.Time
}

// createdKey has the secret. No other page does.
type createdKey struct {
	*types.Key
	Server, May, Until string
}

// listKeys shows GET /v1/keys: first those that work, in the order of their last use.
func listKeys(ctx context.Context, v *visit) (page, error) {
	keys, err := v.api.Keys(ctx)
	if err != nil {
		return nil, err
	}
	if len(keys.Keys) == 0 {
		return redirect(v.Path("keys", "new")), nil
	}
	now := v.b.cfg.Now().In(v.Zone)
	l := new(keyList)
	work, soon := 0, 0
	slices.SortStableFunc(keys.Keys, func(a, b types.Key) int {
		return cmp.Or(lastSign(&b).Compare(lastSign(&a)), cmp.Compare(b.ID, a.ID))
	})
	for i := range keys.Keys {
		k := &keys.Keys[i]
		row := keyRow{ID: k.ID, Name: cmp.Or(k.Name, k.ID), Hint: k.Hint, May: sayScopes(k.Scopes), Used: sayLastUse(k.LastUsedAt.In(v.Zone), now), Ends: "no end"}
		if !k.ExpiresAt.IsZero() {
			row.Ends = k.ExpiresAt.In(v.Zone).Format("2 Jan 2006")
		}
		switch {
		case !k.RevokedAt.IsZero():
			row.Ended, row.State = true, &state{"idle", "skip", "Revoked"}
		case !k.ExpiresAt.IsZero() && !now.Before(k.ExpiresAt.Time):
			row.Ended, row.State = true, &state{"idle", "skip", "Expired"}
		default:
			work++
			if !k.ExpiresAt.IsZero() && k.ExpiresAt.Sub(now) < types.KeyNotice {
				soon++
				row.State = &state{"warn", "warn", row.Ends}
			}
			if v.Who.Key == nil || v.Who.Key.ID != k.ID {
				row.Revoke = v.Path("keys", k.ID, "revoke")
			}
		}
		if k.ID == v.r.URL.Query().Get("made") {
			l.Made = row.Name
		}
		l.Rows = append(l.Rows, row)
	}
	slices.SortStableFunc(l.Rows, func(a, b keyRow) int {
		switch {
		case a.Ended == b.Ended:
			return 0
		case a.Ended:
			return 1
		default:
			return -1
		}
	})
	l.Says = sayKeys(work, soon)
	l.Links, err = v.openLinks(ctx, v.Path("keys"))
	return keysPage{List: l}, err
}

// lastSign returns when a key was last used, or else created.
func lastSign(k *types.Key) time.Time {
	if k.LastUsedAt.After(k.CreatedAt.Time) {
		return k.LastUsedAt.Time
	}
	return k.CreatedAt.Time
}

// newKey shows the form.
func newKey(ctx context.Context, v *visit) (page, error) {
	keys, err := v.api.Keys(ctx)
	if err != nil {
		return nil, err
	}
	f := v.keyForm("", []string{"records:write", "records:read"}, "")
	if f.First = len(keys.Keys) == 0; !f.First {
		f.Newest = keys.Keys[len(keys.Keys)-1].ID
	}
	return keysPage{Form: f}, nil
}

// keyForm returns the form with these values. A key ends after a year if nothing else is chosen, or with the visitor's own.
func (v *visit) keyForm(name string, scopes []string, end string) *keyForm {
	f := &keyForm{Says: "Most services need records only.", Name: name}
	for _, s := range keyScopes {
		if s.Ticked = slices.Contains(scopes, s.Name); v.allows(s.Name) {
			f.Scopes = append(f.Scopes, s)
		}
	}
	for _, p := range keyPresets {
		if !slices.ContainsFunc(p.Scopes, func(scope string) bool { return !v.allows(scope) }) {
			f.Presets = append(f.Presets, p)
		}
	}
	now := v.b.cfg.Now()
	var last time.Time
	if v.Who.Key != nil {
		last = v.Who.Key.ExpiresAt.Time
	}
	for _, e := range []keyEnd{
		{Value: "90-days", Note: "In 90 days", at: now.AddDate(0, 0, 90)},
		{Value: "year", Note: "In a year", at: now.AddDate(1, 0, 0)},
		{Value: "never", Label: "No end", Note: "Until you revoke it"},
		{Value: "mine", Note: "With your own key", at: last},
	} {
		if last.IsZero() && e.Value == "mine" || !last.IsZero() && (e.at.IsZero() || e.at.After(last)) {
			continue
		}
		if !e.at.IsZero() {
			e.Label = e.at.In(v.Zone).Format("2 January 2006")
		}
		f.Ends = append(f.Ends, e)
	}
	chosen := slices.IndexFunc(f.Ends, func(e keyEnd) bool { return e.Value == end })
	if chosen < 0 {
		chosen = slices.IndexFunc(f.Ends, func(e keyEnd) bool { return e.Value == "year" })
	}
	if chosen < 0 {
		chosen = len(f.Ends) - 1
	}
	f.Ends[chosen].Chosen = true
	return f
}

// createKey creates a key and shows its secret. A form that is sent again creates nothing, as when the page is loaded again.
func createKey(ctx context.Context, v *visit) (page, error) {
	keys, err := v.api.Keys(ctx)
	if err != nil {
		return nil, err
	}
	name, newest, scopes := v.r.PostFormValue("name"), v.r.PostFormValue("newest"), v.r.PostForm["may"]
	f := v.keyForm(name, scopes, v.r.PostFormValue("end"))
	since := slices.IndexFunc(keys.Keys, func(k types.Key) bool { return k.ID == newest }) + 1
	for _, k := range keys.Keys[since:] {
		if k.Name == name {
			return redirect(v.Path("keys") + "?made=" + k.ID), nil
		}
	}
	if len(scopes) == 0 { // which the API takes for everything
		f.Newest, f.First, f.NoScope = newest, len(keys.Keys) == 0, true
		return keysPage{Form: f}, nil
	}
	in := types.NewKey{Name: name, Scopes: scopes}
	until := "until you revoke it"
	if end := f.Ends[slices.IndexFunc(f.Ends, func(e keyEnd) bool { return e.Chosen })]; !end.at.IsZero() {
		in.ExpiresAt, until = &types.Time{Time: end.at}, "until "+end.Label
	}
	k, err := v.api.CreateKey(ctx, in)
	if err != nil {
		return nil, err
	}
	return keysPage{New: &createdKey{Key: k, Server: v.b.origin(v.r), May: sayScopes(k.Scopes), Until: until}}, nil
}

// askToRevoke says who may still use a key.
func askToRevoke(ctx context.Context, v *visit) (page, error) {
	keys, err := v.api.Keys(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(keys.Keys, func(k types.Key) bool { return k.ID == v.r.PathValue("key") })
	if i < 0 {
		return nil, errNotFound
	}
	k := &keys.Keys[i]
	q := question{Title: "Revoke " + cmp.Or(k.Name, k.ID) + "?", Verb: "Revoke key", Bad: true, Back: v.Path("keys")}
	q.Text = "It was never used."
	if !k.LastUsedAt.IsZero() {
		q.Text = "It was last used " + sayLastUse(k.LastUsedAt.In(v.Zone), v.b.cfg.Now().In(v.Zone)) + "."
	}
	q.Text += " Whatever still calls with …" + k.Hint + " is refused from now on."
	return q, nil
}

// revokeKey revokes a key.
func revokeKey(ctx context.Context, v *visit) (page, error) {
	if _, err := v.api.RevokeKey(ctx, v.r.PathValue("key")); err != nil {
		return nil, err
	}
	return redirect(v.Path("keys")), nil
}
