package bucket

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

func init() { minio.DefaultRetryCap = time.Microsecond }

func TestBucketInAnotherRegion(t *testing.T) {
	for _, onlyHeadTells := range []bool{false, true} {
		s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Query().Has("location"):
				return refuse(w, http.StatusForbidden, "AccessDenied")
			case strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/"):
				return false
			case !onlyHeadTells || r.Method == http.MethodHead:
				w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
			}
			return refuse(w, http.StatusMovedPermanently, "PermanentRedirect")
		})
		t.Setenv("AWS_REGION", "")
		ctx, fresh := t.Context(), func() *Bucket { return s.open(t, Options{}) }
		putErr := errors.Join(fresh().Put(ctx, "a", writing("1", nil)), fresh().Put(ctx, "b", writing("123456789", nil)), fresh().Delete(ctx, "a"))
		sizes, listErr := fresh().List(ctx)
		r, _, openErr := fresh().Open(ctx, "b")
		assert.Must(t, putErr, listErr, openErr)
		assert.MustEqual(t, fmt.Sprintf("objects in %v", sizes), len(sizes), 1)
		assert.Must(t, r.Close())
		_, err := s.open(t, Options{Region: "us-west-1"}).List(ctx)
		assert.ErrorContains(t, err, "--s3-region eu-west-3", "to region us-west-1", "AWS_ACCESS_KEY_ID")
	}
}

func TestErrorsNameTheProfile(t *testing.T) {
	s := newStore(t, func(w http.ResponseWriter, _ *http.Request) bool {
		return refuse(w, http.StatusForbidden, "AccessDenied")
	})
	file := filepath.Join(t.TempDir(), "keys")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	assert.ErrorContains(t, s.open(t, Options{}).Delete(t.Context(), "x"), "no credentials", "profile default in "+file)
	if err := os.WriteFile(file, []byte("[ops]\naws_access_key_id=a\naws_secret_access_key=s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_PROFILE", "ops")
	assert.ErrorContains(t, s.open(t, Options{}).Delete(t.Context(), "x"), "region test", "profile ops in "+file, "--backup-bucket-rotates")
}

func TestUploadOutlastsAFault(t *testing.T) {
	for _, request := range []string{"PUT partNumber=1&uploadId=u", "PUT partNumber=3&uploadId=u", "POST uploadId=u"} {
		var left atomic.Int64
		s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method+" "+r.URL.RawQuery != request || left.Add(-1) < 0 {
				return false
			}
			if left.Load() < 20 {
				panic(http.ErrAbortHandler)
			}
			return refuse(w, http.StatusServiceUnavailable, "SlowDown")
		})
		var waits []error
		b := s.open(t, Options{})
		left.Store(35)
		err := b.Put(t.Context(), "x", func(w io.Writer) error {
			w.(cluster.BackupUpload).Expect(9, func(err error) { waits = append(waits, err) })
			return writing("123456789", nil)(w)
		})
		what := fmt.Sprintf("%s after the waits %v", request, waits)
		assert.MustEqual(t, what+": error", err, nil)
		objects, _, _ := s.state()
		assert.MustEqual(t, what+": stored object", objects["p/x"], "123456789")
		if !assert.AtLeast(t, what+": waits", len(waits), 2) {
			t.FailNow()
		}
		assert.MustEqual(t, what+": last wait", waits[len(waits)-1], nil)
		assert.ErrorContains(t, waits[0], "SlowDown")
		left.Store(1 << 60)
		if b.partTimeout = 20 * time.Millisecond; b.Put(t.Context(), "y", writing("123456789", nil)) == nil {
			t.Errorf("%s: a lasting fault is no error", request)
		}
	}
}

func TestDownloadResumes(t *testing.T) {
	const text = "0123456789"
	for _, then := range []string{"works", "is down", "ignores ranges", "has another object", "stalls"} {
		var requests atomic.Int64
		s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
			n := requests.Add(1)
			if n == 1 {
				w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum([]byte(text))))
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				w.Header().Set("Content-Length", "10")
				fmt.Fprint(w, text[:9])
				if w.(http.Flusher).Flush(); then == "stalls" {
					<-r.Context().Done()
				}
				return true
			}
			if got := r.Header.Get("Range"); got != "bytes=9-" && then != "stalls" {
				t.Errorf("the store %s, and is asked for %q", then, got)
			}
			if then == "ignores ranges" {
				r.Header.Del("Range")
			}
			return then == "is down" && n < 25 && refuse(w, http.StatusBadGateway, "Down")
		})
		want, wantErr := text, error(nil)
		if s.objects["p/x"] = text; then == "has another object" {
			s.objects["p/x"], want, wantErr = "abcdefghij", text[:9], errReplaced
		}
		b := s.open(t, Options{})
		r, _, err := b.Open(t.Context(), "x")
		if err != nil {
			t.Fatal(err)
		}
		if then == "stalls" {
			b.timeout = 100 * time.Millisecond
		}
		what := "the store " + then
		got, err := io.ReadAll(r)
		assert.Equal(t, what+": content", string(got), want)
		assert.Equal(t, what+": error", err, wantErr)
		assert.NoError(t, what+": close", r.Close())
	}
}

func TestPartsFollowTheSize(t *testing.T) {
	for _, bytes := range []int64{0, 100e9, 200e9, 1e12} {
		u := &upload{Bucket: &Bucket{partBytes: PartBytes}}
		part := u.Expect(bytes, nil)
		what := fmt.Sprintf("%d bytes in parts of %d", bytes, part)
		assert.AtLeast(t, what+": capacity", part*maxParts, bytes)
		assert.Equal(t, what+": parts have the default size", part == PartBytes, bytes <= 100e9)
		assert.AtMost(t, what+": part size", part, 128<<20)
	}
	b := newStore(t, nil).open(t, Options{})
	withTwoPartsLeft := func(w io.Writer) error {
		w.(*upload).Expect(0, func(error) {})
		w.(*upload).sent = make([]minio.CompletePart, maxParts-2)
		return writing("123456789", nil)(w)
	}
	assert.ErrorContains(t, b.Put(t.Context(), "x", withTwoPartsLeft), "larger parts")
	if err := b.Put(t.Context(), "x", withTwoPartsLeft); err != nil {
		t.Errorf("after an estimate that was too low: %v", err)
	}
}
