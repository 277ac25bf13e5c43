package backupfile

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

func TestOpenInABucket(t *testing.T) {
	name := func(day int, cluster string) string {
		return fmt.Sprintf("blue-n1-2026010%dT000000Z-7-%s.snapshot", day, strings.Repeat(cluster, 32))
	}
	objects := map[string]string{
		"one": "", "one/" + name(1, "a"): "old", "one/" + name(2, "a"): "new", "one/notes.txt": "notes", name(1, "a"): "top",
		"two/" + name(1, "a"): "lost", "two/" + name(2, "b"): "empty",
		"denied/" + name(1, "a"): "old", "denied/blue-n1-20260102T000000Z-9.snapshot": "copied",
	}
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch content, exists := objects[strings.TrimPrefix(r.URL.Path, "/backups/")]; {
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult>")
			for key, content := range objects {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(content))
			}
			fmt.Fprint(w, "</ListBucketResult>")
		case content == "copied":
			w.WriteHeader(http.StatusForbidden)
		case exists:
			http.ServeContent(w, r, "", time.Now(), strings.NewReader(content))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer store.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	for path, want := range map[string]string{
		"/one": "one/" + name(2, "a") + " has new", "/one/": "has new", "": "has top", "/two/" + name(1, "a"): "has lost",
		"/two":    "several clusters, so specify one backup. The newest of each cluster is:\n  s3://backups/two/" + name(1, "a"),
		"/none":   "it does not exist",
		"/denied": "AccessDenied",
	} {
		// The directory for a spool does not exist, because an object needs none.
		f, err := Open(t.Context(), "s3://backups"+path, Options{SpoolDir: "/missing", Store: bucket.Options{Endpoint: store.URL, Region: "test"}})
		got := fmt.Sprint(err)
		if err == nil {
			content, err := io.ReadAll(f)
			if got = f.Name + " has " + string(content); err != nil || f.Close() != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", path, got, want)
		}
	}
}
