package backoffice

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/signin"
)

const (
	// maxSession is how long a session lasts at most.
	maxSession = 12 * time.Hour
	// maxSealedBytes limits the signed text in a cookie or a sign-in link.
	maxSealedBytes = 3 << 10
	// maxUnended bounds session.Unended, so that the cookie stays within maxSealedBytes.
	maxUnended = 4
)

// These are the purposes of a signed text. Each purpose has its own signing key, so that a sign-in link cannot be used as a
// cookie, nor a cookie as a link.
const (
	forSession = "session"
	forLink    = "link"
)

// session is the content of the session cookie. The cluster stores only which sessions have ended.
type session struct {
	signin.Caller
	// UsedAt is the time of the user's last click. EndsAt is the time at which the session ends even if the user stays
	// active. Both are in Unix seconds.
	UsedAt int64 `json:"u"`
	EndsAt int64 `json:"e"`
	// Recent are the slugs of the tenants that the admin has visited, the most recent first.
	Recent []string `json:"recent,omitzero"`
	// Unended lists earlier sessions of this browser that could not be ended when the user signed in again. They are ended
	// together with this session.
	Unended []signin.Caller `json:"unended,omitzero"`
}

// seal encodes v as JSON and signs it with an HMAC. Anybody can read the result, but only the nodes of this cluster can
// create it. seal returns false if the node has no key yet, if v cannot be encoded, or if the result exceeds maxSealedBytes.
func (b *Backoffice) seal(purpose string, v any) (string, bool) {
	key := b.cfg.Key(purpose)
	if len(key) == 0 {
		return "", false
	}
	var plain bytes.Buffer
	encoder := json.NewEncoder(&plain)
	// An escaped < or & takes six bytes. With such escapes, the longest allowed name and path could exceed maxSealedBytes.
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return "", false
	}
	text := base64.RawURLEncoding.EncodeToString(bytes.TrimSpace(plain.Bytes()))
	sealed := text + "." + base64.RawURLEncoding.EncodeToString(macOf(key, text))
	return sealed, len(sealed) <= maxSealedBytes
}

// unseal verifies a text that seal has returned for the same purpose, and decodes it into v.
func (b *Backoffice) unseal(purpose, sealed string, v any) bool {
	key := b.cfg.Key(purpose)
	text, mac, ok := strings.Cut(sealed, ".")
	if !ok || len(key) == 0 || len(sealed) > maxSealedBytes {
		return false
	}
	given, err := base64.RawURLEncoding.Strict().DecodeString(mac)
	if err != nil || !hmac.Equal(given, macOf(key, text)) {
		return false
	}
	plain, err := base64.RawURLEncoding.DecodeString(text)
	return err == nil && json.Unmarshal(plain, v) == nil
}

func macOf(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// cookie returns the session's cookie without a value. Its name has the cluster's id, because browsers send the cookies of a host
// to all its ports, where other clusters may run.
func (b *Backoffice) cookie(r *http.Request) *http.Cookie {
	id := b.cfg.ClusterID()
	name := "syllecta-" + id[:min(len(id), 8)]
	secure := b.secure(r)
	if secure {
		name = "__Host-" + name
	}
	return &http.Cookie{Name: name, Path: "/", Secure: secure, HttpOnly: true, SameSite: http.SameSiteLaxMode}
}

// session returns the session of a request, if there is one that has not ended.
func (b *Backoffice) session(r *http.Request) (*session, bool) {
	s, ok := b.sessionEvenIfIdle(r)
	return s, ok && b.cfg.Now().Before(time.Unix(s.UsedAt, 0).Add(b.cfg.SessionIdle))
}

// sessionEvenIfIdle is like the method session, but ignores the idle timeout. It exists because even a session that has
// timed out must be marked as ended in the cluster: somebody may have kept a copy of its cookie alive by using it.
func (b *Backoffice) sessionEvenIfIdle(r *http.Request) (*session, bool) {
	given, err := r.Cookie(b.cookie(r).Name)
	if err != nil {
		return nil, false
	}
	s := new(session)
	// The cluster could never end a session that has no id.
	if !b.unseal(forSession, given.Value, s) || s.SessionID() == "" {
		return nil, false
	}
	return s, b.cfg.Now().Before(time.Unix(s.EndsAt, 0))
}

// saveSession records a click in the session, and sets the cookie. It reports whether the session could be sealed.
func (b *Backoffice) saveSession(w http.ResponseWriter, r *http.Request, s *session) bool {
	s.UsedAt = b.cfg.Now().Unix()
	c := b.cookie(r)
	var ok bool
	if c.Value, ok = b.seal(forSession, s); ok {
		http.SetCookie(w, c)
	}
	return ok
}

// deleteCookie makes the browser forget the session.
func (b *Backoffice) deleteCookie(w http.ResponseWriter, r *http.Request) {
	c := b.cookie(r)
	c.MaxAge = -1
	http.SetCookie(w, c)
}

// localPath makes a redirect target safe. It returns the parameter `next` if that is a clean path within the Backoffice, and
// otherwise the Backoffice's root path. So the returned path never leads to another site.
func localPath(next string) string {
	p, _, _ := strings.Cut(next, "?")
	inside := p == root || strings.HasPrefix(p, root+"/")
	forbidden := func(r rune) bool { return r <= ' ' || r == '\\' || r == '#' || r == 0x7f }
	if !inside || p != path.Clean(p) || strings.ContainsFunc(next, forbidden) {
		return root
	}
	return next
}
