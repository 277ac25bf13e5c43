package webhook

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

// curl calls every body a form unless it is told otherwise.
func TestGitHubJSONThatIsCalledAFormNamesTheCause(t *testing.T) {
	t.Parallel()
	r := Request{Header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, Body: []byte(`{"ref":"main"}`)}
	if _, err := readGitHub(Source{}, r, 0); !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), "Content-Type: application/json") {
		t.Errorf("got %v", err)
	}
}
