package backoffice_test

import (
	"net/url"
	"testing"
)

func TestPickerShowsWhatTheParametersMean(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	h.b.Cookie += "; syllecta-zone=Asia/Tokyo"
	for _, c := range []struct{ name, text, picked, button string }{
		{"from", "2026-12-29T22:00", "2026-12-29T22:00", "Since 29 Dec 22:00"},
		{"from", "2026-12-29T2:00", "2026-12-29T02:00", "Since 29 Dec 02:00"},
		{"from", "12h", "2026-12-30T09:00", "Since 30 Dec 09:00"},
		{"from", "2026-12-30T03:01:30Z", "2026-12-30T12:01", "Since 30 Dec 12:01"},
		{"from", "2025-01-02", "2025-01-02T00:00", "Since 2 Jan 2025 00:00"},
		{"to", "yesterday", "2026-12-30T00:00", "Before 30 Dec 00:00"},
	} {
		picker := `type="datetime-local" name="` + c.name + `" value="` + c.picked + `"`
		keptByOtherForm := `type="hidden" name="` + c.name + `" value="` + c.text + `"`
		cookie := h.b.Cookie
		h.b.Want(h.b.Send("GET", eventsPage+"?"+c.name+"="+url.QueryEscape(c.text), nil), 200, picker, keptByOtherForm, c.button)
		h.b.Cookie = cookie // a response replaces all cookies
	}
}

func TestPickedTimeDuringAClockChangeIsRejected(t *testing.T) {
	t.Parallel()
	for _, picked := range []string{"2026-03-29T02:30", "2026-10-25T02:30"} {
		h := emptyHistory(t)
		h.b.Cookie += "; syllecta-zone=Europe/Berlin"
		page := h.b.Send("GET", eventsPage+"?to=2026-11-01T00:00&from="+picked, nil)
		h.b.Want(page, 400, "Choose an earlier or later time.", `type="datetime-local" name="to" value="2026-11-01T00:00"`)
	}
}
