package webhook

import (
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"time"
)

const (
	discordSignature = "X-Signature-Ed25519"
	discordTimestamp = "X-Signature-Timestamp"
)

var errNotEd25519Key = errors.New("is not an ed25519 public key")

// discordKey decodes the application's public key, as Discord's developer portal shows it.
func discordKey(secret string) (ed25519.PublicKey, error) {
	key, err := hex.DecodeString(secret)
	if err != nil || len(key) != ed25519.PublicKeySize {
		return nil, errNotEd25519Key
	}
	return key, nil
}

func checkDiscordSecret(_ Source, secret string) error {
	_, err := discordKey(secret)
	return err
}

// verifyDiscord verifies the signature. Discord documents no maximum age for the timestamp, so the age is checked only if
// the source sets a Tolerance.
func verifyDiscord(s Source, r Request) (int, error) {
	signature, err := hex.DecodeString(r.header(discordSignature))
	timestamp := r.header(discordTimestamp)
	if err != nil || len(signature) != ed25519.SignatureSize || timestamp == "" {
		return checkMatch(noSecret)
	}
	message := append([]byte(timestamp), r.Body...)
	matched := s.match(func(secret string) bool {
		key, err := discordKey(secret)
		return err == nil && ed25519.Verify(key, message, signature)
	})
	if s.Tolerance > 0 && !fresh(timestamp, unixSeconds, r.ReceivedAt, s.Tolerance) {
		return checkMatch(noSecret)
	}
	return checkMatch(matched)
}

// readDiscord reads interactions, which have an id, and webhook events, which have none. Both have a numeric type, with
// different meanings. For an interaction, type 1 is a ping. For a webhook event, type 0 is a ping and type 1 is an event.
func readDiscord(_ Source, r Request, _ int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	kind := o.scalar("type")
	switch {
	case o.value("event") != nil:
		return oneEvent(Event{
			ID: contentID(r.Body), kind: idOfContent, RawType: o.text("event.type"), OccurredAt: o.time("event.timestamp", rfc3339),
			Payload: payload,
		}), nil
	// Discord demands a content type in the response to this ping, although the response has no body.
	case kind == "0":
		return Receipt{Handshake: true, Response: Response{Status: http.StatusNoContent, ContentType: "application/json"}}, nil
	case kind == "1":
		return Receipt{Handshake: true, Response: jsonResponse([]byte(`{"type":1}`))}, nil
	default:
		id := o.text("id")
		return oneEvent(Event{ID: id, RawType: "interaction." + kind, OccurredAt: snowflakeTime(id), Payload: payload}), nil
	}
}

// discordEpoch is the start of 2015 in Unix milliseconds. Discord's ids count from there.
const discordEpoch = 1_420_070_400_000

// snowflakeTime returns when an id was created: its upper 42 bits are milliseconds.
func snowflakeTime(id string) time.Time {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(int64(n>>22) + discordEpoch).UTC()
}
