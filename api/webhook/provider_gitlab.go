package webhook

import (
	"cmp"
	"strings"
)

const gitlabTokenHeader = "X-Gitlab-Token"

// verifyGitLab supports both kinds of secrets that GitLab has. A signing token (whsec_…) signs requests as in Standard
// Webhooks. A secret token is sent in a header and signs nothing. The prefix whsec_ decides which kind a secret is. So a
// signing token is never accepted as a plain value in that header.
func verifyGitLab(s Source, r Request) (int, error) {
	matched := noSecret
	if r.has(standardHMAC.header) {
		signed := *standardHMAC
		signed.key = gitlabKey
		matched = signed.verify(s, r)
	}
	if plain := verifyGitLabToken(s, r); plain != noSecret {
		matched = plain
	}
	return checkMatch(matched)
}

func gitlabKey(secret string) ([]byte, error) {
	if !strings.HasPrefix(secret, symmetricPrefix) {
		return nil, errNotBase64Key
	}
	return base64Key(secret)
}

func verifyGitLabToken(s Source, r Request) int {
	sent := r.header(gitlabTokenHeader)
	return s.match(func(secret string) bool {
		return !strings.HasPrefix(secret, symmetricPrefix) && sameSecret(sent, secret)
	})
}

func checkGitLabSecret(_ Source, secret string) error {
	if !strings.HasPrefix(secret, symmetricPrefix) {
		return nil
	}
	_, err := base64Key(secret)
	return err
}

// readGitLab reads a GitLab webhook. It takes the event's id from the first of these that the request has:
//
//   - The id that the signature covers.
//   - The idempotency key, which stays the same in retries (GitLab 17.4 and later).
//   - The event's UUID together with a hash of the body. The hash is needed because several webhooks share a UUID.
func readGitLab(_ Source, r Request, _ int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	e := Event{
		ID:      firstHeader(r, standardHMAC.idHeader, "Idempotency-Key"),
		RawType: cmp.Or(o.text("object_kind"), o.text("event_name")),
		Payload: payload,
	}
	if event := r.header("X-Gitlab-Event-UUID"); e.ID == "" && event != "" {
		e.ID = compositeID(event, contentID(r.Body))
	}
	return oneEvent(e), nil
}
