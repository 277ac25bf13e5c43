package delivery

import (
	"errors"
	"fmt"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

var (
	// errDropped and errUnreadable concern one event, which can never be delivered. Any other error of Worker.open concerns
	// all events of the source, until an operator fixes the cause.
	errDropped    = errors.New("the payload was removed")
	errUnreadable = errors.New("the payload cannot be read")
)

// payloadPurpose returns the label of the payloads that a destination delivers.
func payloadPurpose(s *fsm.Source) string { return purpose.Payload(s.OriginID()) }

// AnswerPurpose returns the purpose string for encrypting an answer, which is the stored part of a destination's response.
// The string binds the answer to its event.
func AnswerPurpose(id fsm.EventID) string { return purpose.Answer(id.String()) }

// decryptedEvent is an event's payload with the keys for its delivery.
type decryptedEvent struct {
	stored       webhook.Stored
	signing      [][]byte // the signing keys, newest first; none without a signing secret
	headers      Headers
	resignSecret string
	data         *envelope.DataKey // encrypts the payload; nil if nothing is encrypted
}

// loadedPayload is an event's payload, decrypted but not yet decoded. The zero value stands for a payload that was dropped.
type loadedPayload struct {
	exists bool
	plain  []byte
	// keyErr says why the tenant's data key is not available. err says why that key cannot decrypt the payload.
	keyErr, err error
}

// decrypt decrypts an event's payload. Instead of returning an error, it stores the error in the loadedPayload. Some
// deliveries need no payload, and only [Worker.open] knows whether this one does.
func (w *Worker) decrypt(d delivery, sealed []byte) loadedPayload {
	payload := loadedPayload{exists: len(sealed) > 0}
	key, err := w.cfg.Vault.DataKey(d.tenant.PublicID, []byte(d.tenant.DataKey))
	if err != nil {
		payload.keyErr = err
		return payload
	}
	payload.plain, payload.err = key.Open(payloadPurpose(d.source), sealed)
	return payload
}

// decode returns the stored request.
func (p loadedPayload) decode() (webhook.Stored, error) {
	if p.err != nil {
		return webhook.Stored{}, p.err
	}
	return webhook.DecodeStored(p.plain)
}

// open decodes an event's payload, and decrypts the keys that sign its delivery at nowMs.
func (w *Worker) open(d delivery, payload loadedPayload, nowMs int64) (opened decryptedEvent, err error) {
	if !d.own() && !payload.exists {
		return decryptedEvent{}, errDropped
	}
	secrets := signingSecrets(d.source, nowMs)
	if !d.own() || len(secrets) > 0 || len(d.source.Headers) > 0 {
		opened.data, err = w.cfg.Vault.DataKey(d.tenant.PublicID, []byte(d.tenant.DataKey))
		if err != nil {
			return decryptedEvent{}, err
		}
	}
	for _, sealed := range secrets {
		key, err := openSigningKey(opened.data, d.source, sealed)
		if err != nil {
			return decryptedEvent{}, fmt.Errorf("decrypting the signing secret of source %s: %w", d.source.PublicID, err)
		}
		opened.signing = append(opened.signing, key)
	}
	if opened.headers, err = OpenHeaders(opened.data, d.source); err != nil {
		return decryptedEvent{}, err
	}
	if d.own() {
		return opened, nil
	}
	if sealed := d.source.ResignSecret; len(sealed) > 0 {
		secret, err := opened.data.Open(ResignPurpose(d.source), sealed)
		if err != nil {
			return decryptedEvent{}, fmt.Errorf("decrypting the resign secret of source %s: %w", d.source.PublicID, err)
		}
		opened.resignSecret = string(secret)
	}

	// keyErr means that the data key was not available when decrypt ran. The key is available by now, because it was loaded
	// above. So this attempt fails, but the next attempt can decrypt the payload.
	if payload.keyErr != nil {
		return decryptedEvent{}, payload.keyErr
	}
	opened.stored, err = payload.decode()
	if err != nil {
		return decryptedEvent{}, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return opened, nil
}

// signingSecrets returns the encrypted signing secrets that are valid at nowMs, newest first.
func signingSecrets(s *fsm.Source, nowMs int64) (sealed [][]byte) {
	if len(s.SigningSecret) > 0 {
		sealed = append(sealed, s.SigningSecret)
	}
	if s.Previous.Good(nowMs) {
		sealed = append(sealed, s.Previous.Sealed)
	}
	return sealed
}

func openSigningKey(k *envelope.DataKey, s *fsm.Source, sealed []byte) ([]byte, error) {
	secret, err := k.Open(purpose.Signing(s.PublicID), sealed)
	if err != nil {
		return nil, err
	}
	return signingKey(secret)
}

// keep returns the payload to store after a delivery, as the tenant's policy demands. The result `set` is false if the
// stored payload stays unchanged.
func keep(d delivery, opened decryptedEvent) (set bool, form fsm.PayloadForm, sealed []byte) {
	if d.own() || d.event.Form == fsm.PayloadNone {
		return false, 0, nil
	}
	switch d.tenant.PayloadPolicy {
	case fsm.PayloadRawDebugWindow, fsm.PayloadReplayWindow:
		return false, 0, nil
	case fsm.PayloadRedacted:
		sealed := sealRedacted(d, opened)
		if sealed == nil {
			return true, fsm.PayloadNone, nil
		}
		return true, fsm.PayloadPartial, sealed
	default:
		return true, fsm.PayloadNone, nil
	}
}

// sealRedacted returns the redacted payload, encrypted. It returns nil if the result is too long to store. That can
// happen because a redacted payload has a lower limit than a whole one, and a replacement may be longer than the sensitive value.
func sealRedacted(d delivery, opened decryptedEvent) []byte {
	redacted := webhook.Stored{Headers: redact.Header(opened.stored.Headers), Payload: redact.JSON(opened.stored.Payload)}
	plain, err := webhook.EncodeCompressed(redacted, nil)
	if err != nil {
		return nil
	}
	sealed := opened.data.Seal(payloadPurpose(d.source), plain)
	if len(sealed) > fsm.MaxEventPayloadBytes {
		return nil
	}
	return sealed
}
