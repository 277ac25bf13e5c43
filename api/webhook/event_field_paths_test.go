package webhook

import (
	"testing"
	"time"
)

func TestOccurredAt(t *testing.T) {
	t.Parallel()
	const second, quarter, none = "2023-11-14T22:13:20Z", "2023-11-14T22:13:20.25Z", "0001-01-01T00:00:00Z"
	for _, tt := range []struct{ provider, body, want string }{
		{"stripe", `{"id":"evt_1","object":"v2.core.event","created":"2023-11-14T22:13:20.250Z"}`, quarter},
		{"stripe", `{"id":"evt_1","created":"yesterday"}`, none},
		{"stripe", `{"id":"evt_1","created":"1700000000.x"}`, none},
		{"stripe", `{"id":"evt_1","created":-1}`, none},
		{"adyen", `{"type":"merchant.created","createdAt":"2023-11-14T23:13:20+01:00"}`, second},
		{"adyen", `{"eventType":"ACCOUNT_CREATED","eventDate":"2023-11-14T23:13:20+0100"}`, second},
		{"braintree", `<notification><timestamp>2023-11-14 22:13:20 UTC</timestamp></notification>`, second},
		{"discord", `{"type":1,"event":{"timestamp":"2023-11-14T22:13:20.250000"}}`, quarter},
		{"hubspot", `[{"eventId":1,"occurredAt":"1700000000250"}]`, quarter},
		{"sendgrid", `[{"timestamp":1700000000.25}]`, quarter},
		{"slack", slackInteraction(`{"type":"shortcut","action_ts":"1700000000.250000"}`), quarter},
		{"slack", slackInteraction(`{"type":"block_actions","actions":[{"action_ts":"1700000000.250000"}]}`), quarter},
		{"slack", `{"type":"app_rate_limited","minute_rate_limited":1700000000}`, second},
		{"standardwebhooks", `{"type":"user.created","timestamp":1700000000250}`, quarter},
		{"standardwebhooks", `{"type":"batch.completed","created_at":1700000000}`, second},
		{"standardwebhooks", `{"status":"succeeded","created_at":1700000000}`, none},
		{"twilio", `ConferenceSid=CF1&Timestamp=Tue%2C+14+Nov+2023+22%3A13%3A20+%2B0000`, second},
		{"twilio", `RoomSid=RM1&Timestamp=2023-11-14T22%3A13%3A20.250Z`, quarter},
		{"twilio", `TaskSid=WT1&Timestamp=1700000000`, second},
		{"twilio", `MessageSid=IM1&DateCreated=2020-01-01T00%3A00%3A00Z&DateUpdated=2023-11-14T22%3A13%3A20Z`, second},
		{"zoom", `{"event":"e","event_ts":1700000000}`, second},
	} {
		if got := acceptedEvents(t, anySigned(t, tt.provider, tt.body))[0].OccurredAt.Format(time.RFC3339Nano); got != tt.want {
			t.Errorf("%s: %s: got %s, want %s", tt.provider, tt.body, got, tt.want)
		}
	}
}
