package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
)

// zoomChanging lists the JSON paths of a recording's token and links. Zoom may generate new values for them when it retries
// a webhook.
var zoomChanging = []string{
	"download_token", "payload.object.share_url", "payload.object.recording_play_passcode",
	"payload.object.recording_files.download_url", "payload.object.recording_files.play_url",
	"payload.object.participant_audio_files.download_url",
}

// readZoom reads a webhook from Zoom. Zoom validates a URL by sending it a token. The response is an HMAC of that token, made
// with the secret that signed the request. So readZoom must be called only for a verified request, because otherwise anybody
// could get an HMAC of any text.
//
// All other requests are events. Zoom gives them no id, so readZoom builds one from the event's type, its time and the
// meeting's uuid. If there is no uuid, it derives the id from the body.
func readZoom(s Source, r Request, secret int) (Receipt, error) {
	o, payload, err := parseBody(r.Body)
	if err != nil {
		return Receipt{}, err
	}
	if token := o.text("payload.plainToken"); o.text("event") == "endpoint.url_validation" && token != "" {
		return Receipt{Handshake: true, Response: zoomAnswer(s.Secrets[secret], token)}, nil
	}
	e := Event{
		ID: contentID(r.Body), kind: idOfContent,
		RawType: o.text("event"), OccurredAt: o.time("event_ts", unixMillis), Payload: payload,
	}
	uuid := o.text("payload.object.uuid")
	at := o.scalar("event_ts")
	if uuid != "" && at != "" {
		e.ID = compositeID(e.RawType, at, uuid, zoomParticipant(o))
		e.lasting = lastingJSON(payload, zoomChanging...)
	} else {
		e.better = &betterID{lasting: lastingJSON(payload, zoomChanging...)}
	}
	return oneEvent(e), nil
}

// zoomParticipant returns the id of the event's participant, or "" if it has none. The id distinguishes participants who
// join or leave a meeting in the same millisecond.
func zoomParticipant(o object) string {
	if id := o.text("payload.object.participant.participant_uuid"); id != "" {
		return id
	}
	return o.scalar("payload.object.participant.user_id")
}

func zoomAnswer(secret, token string) Response {
	mac := newMAC(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(token))
	body := append([]byte(`{"plainToken":`), quote(token)...)
	body = append(body, `,"encryptedToken":"`+hex.EncodeToString(mac.Sum(nil))+`"}`...)
	return jsonResponse(body)
}

func jsonResponse(body []byte) Response {
	return Response{Status: http.StatusOK, ContentType: "application/json", Body: body}
}
