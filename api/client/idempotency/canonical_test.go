package idempotency

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client/clienttest"
)

func TestTheSharedFingerprints(t *testing.T) {
	t.Parallel()
	var vectors []struct {
		Name, Method, Path, Query, ContentType, Whole string
		BodyBase64                                    []byte
	}
	text, err := os.ReadFile("../../../test/clients/fingerprints.json")
	if err != nil {
		t.Fatalf("reading the vectors: %v", err)
	}
	if err := json.Unmarshal(text, &vectors); err != nil {
		t.Fatalf("decoding the vectors: %v", err)
	}
	if len(vectors) == 0 {
		t.Fatal("got no vectors, want at least one")
	}
	for _, v := range vectors {
		r := httptest.NewRequest(v.Method, v.Path+"?"+v.Query, nil)
		r.Header.Set("Content-Type", v.ContentType)
		if c := newCanonical(r, v.BodyBase64); c.opening != v.Whole || c.sum() != v.Whole {
			t.Errorf("%s: got the opening %s and the hash %s, want %s", v.Name, c.opening, c.sum(), v.Whole)
		}
	}
}

func FuzzSortJSON(f *testing.F) {
	f.Add([]byte(`{"b":[1,{"d":"\"}","c":{}}], "a":-1e3}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		sorted := sortJSON(text)
		var before, after any
		if json.Unmarshal(text, &before) != nil {
			return
		}
		if err := json.Unmarshal(sorted, &after); err != nil {
			t.Fatalf("sortJSON(%q) = %q, want valid JSON: %v", text, sorted, err)
		}
		// With escapes, one name can have two spellings, and sorting may swap their fields.
		hasEscapes := bytes.Contains(text, []byte(`\`))
		if !hasEscapes && !reflect.DeepEqual(before, after) {
			t.Errorf("sortJSON(%q) = %q, want the same value", text, sorted)
		}
	})
}

// form uploads a file, with a random boundary.
func form(file string) *http.Request {
	var body strings.Builder
	w := multipart.NewWriter(&body)
	part, _ := w.CreateFormFile("file", "scan.pdf")
	io.WriteString(part, file)
	w.WriteField("amount", "1")
	w.Close()
	r := post("/", body.String())
	r.Header.Set("Content-Type", w.FormDataContentType())
	return r
}

func TestAFormWithANewBoundary(t *testing.T) {
	t.Parallel()
	for _, size := range []int{10, openingBytes, fingerprintBytes - 200, 2 * fingerprintBytes} {
		c, clock := clienttest.New(t)
		config := Config{AtLeastOnce: true} // lets the heir take the lock over
		file, heir := strings.Repeat("a", size), protect(t, c, config, created)
		expect(t, protect(t, c, config, func(w http.ResponseWriter, r *http.Request) {
			expect(t, heir, form(file), "409")
			expect(t, heir, form("b"+file), "422")
			clock.Advance(time.Hour)
			expect(t, heir, form(file), "201 paid")
			io.WriteString(w, r.FormValue("amount"))
		}), form(file), "200 1")

		slow := form(file)
		head, _ := io.ReadAll(io.LimitReader(slow.Body, int64(size)))
		slow.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head), iotest.OneByteReader(slow.Body)))
		expect(t, heir, slow, "201 replayed paid")
		expect(t, heir, form(file+"b"), "422")
	}
}

func TestTheEndOfALongRequestCounts(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 2*fingerprintBytes)
	for name, read := range map[string]func(io.ReadCloser){
		"reads":   func(body io.ReadCloser) { io.Copy(io.Discard, body) },
		"ignores": func(io.ReadCloser) {},
		"closes":  func(body io.ReadCloser) { body.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			h := overAConnection(t, protect(t, fake(t), Config{}, func(w http.ResponseWriter, r *http.Request) {
				read(r.Body)
				created(w, r)
			}))
			expect(t, h, post("/", long+"1"), "201 paid")
			expect(t, h, post("/", long+"2"), "422")
			expect(t, h, post("/", long+"1"), "201 replayed paid")
		})
	}
}

func TestTheServerDiscardsAPartOfALongRequest(t *testing.T) {
	t.Parallel()
	h := protect(t, fake(t), Config{}, func(w http.ResponseWriter, r *http.Request) {
		created(w, r)
		w.(http.Flusher).Flush()
		io.Copy(io.Discard, r.Body)
	})
	long, ended := strings.Repeat("a", 2*fingerprintBytes), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		h.ServeHTTP(w, r)
	}))
	defer server.Close()
	r := post(server.URL, long)
	r.RequestURI, r.ContentLength = "", -1
	if resp, err := server.Client().Do(r); err == nil { // the server may hang up on the upload
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	<-ended
	expect(t, h, post("/", long), "201 replayed paid")
}

func TestAStalledUploadDoesNotHoldTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, long := protect(t, fake(t), Config{}, created), strings.Repeat("a", fingerprintBytes+1)
		stalled, connection := io.Pipe()
		context.AfterFunc(t.Context(), func() { connection.Close() })
		r := post("/", long)
		r.Body = io.NopCloser(io.MultiReader(r.Body, stalled))
		expect(t, h, r, "201 paid")
		expect(t, h, post("/", long+"rest"), "201 replayed paid")
		expect(t, h, post("/", long[:openingBytes]+"another"), "422") // the record has no hash of the whole request
	})
}
