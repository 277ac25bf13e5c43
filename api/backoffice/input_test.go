package backoffice

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestLimitsTakeWhatFlagsTake(t *testing.T) {
	for _, c := range []struct {
		field, typed, unit string
		want               int64
		fault              string
	}{
		{"monthlyClaims", "\ufeff1 000 000 ", "", 1e6, ""},
		{"monthlyClaims", "1.000", "", 0, "three digits is ambiguous"},
		{"monthlyClaims", "-1", "", 0, "too small"},
		{"maxStoredBytes", "1GB", "MB", 1e9, ""},
		{"maxStoredBytes", "1,500", "MB", 15e8, ""},
		{"maxStoredBytes", "1.5", "GiB", 3 << 29, ""},
		{"maxStoredBytes", "1G", "MB", 0, "GB or GiB"},
		{"maxBodyBytes", "0.0001", "KB", 0, "too small"},
		{"maxTtlSeconds", "30", "", 0, "Choose a unit"},
		{"maxTtlSeconds", "36h", "days", 36 * 3600, ""},
		{"eventRetentionDays", "2w", "", 14, ""},
		{"eventRetentionDays", "36h", "", 0, "number of days"},
	} {
		f := formOfPlan(types.Plan{}, nil).Field(c.field)
		f.read(c.typed, c.unit)
		what := fmt.Sprintf("%s as %q %s", c.field, c.typed, c.unit)
		assert.Equal(t, what+": limit", *f.limit, c.want)
		if c.fault == "" {
			assert.Equal(t, what+": error", f.Error, "")
		} else {
			assert.Contains(t, what+": error", f.Error, c.fault)
		}
	}
}

func TestScheduleIsNotMisread(t *testing.T) {
	for typed, ok := range map[string]bool{"0 s, 5 h": true, "0,5 h": false, "5 s 10 min": false} {
		v := &visit{r: &http.Request{PostForm: url.Values{"retryDelays": {typed}}}}
		if s, err := v.typedSettings(); (err == nil) != ok {
			t.Errorf("%q: %v, %v", typed, s.RetryDelaysSeconds, err)
		}
	}
}

func TestControlsAreShown(t *testing.T) {
	const kept = "<input title=\"a>b\" value=\"k\u202e\"><textarea>\u202e\n</textarea><p>שלום\u200f 👩\u200d💻\n</p>"
	got := withControlsShown([]byte("<title>a\u202eb</title>" + kept + "<b>a\u202eb</b>\x1b."))
	want := "<title>a\ufffdb</title>" + kept + "<b>a<span class=\"control\" title=\"U+202E\">\u202e</span>b</b>" +
		"<span class=\"control\" title=\"U+001B\">\x1b</span>."
	if string(got) != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
