package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
)

// zoomChanging are the token and the links of a recording, which Zoom may make anew for a duplicate.
var zoomChanging = []string{
	"download_token", "payload.object.share_url", "payload.object.recording_play_passcode",
	"payload.object.recording_files.download_url", "payload.object.recording_files.play_url",
	"payload.object.participant_audio_files.download_url",
}

// readZoom responds to Zoom's URL validation with an HMAC by the secret that signed the request. It does so only after
// verification; otherwise anybody could have any text signed. Other events have no id: it is made from the type, the
// time and the meeting's uuid, or from the body if there is no uuid.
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
	if uuid, at := o.text("payload.object.uuid"), o.scalar("event_ts"); uuid != "" && at != "" {
		e.ID = compositeID(e.RawType, at, uuid, zoomParticipant(o))
		e.lasting = lastingJSON(payload, zoomChanging...)
	} else {
		e.better = &betterID{lasting: lastingJSON(payload, zoomChanging...)}
	}
	return oneEvent(e), nil
}

// zoomParticipant distinguishes participants who join or leave a meeting in the same millisecond; "" if the event is
// about none.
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
