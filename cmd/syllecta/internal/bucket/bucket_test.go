package bucket

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// store is a mock of S3 with the bucket "backups". It has one upload at a time.
type store struct {
	url     string
	mu      sync.Mutex
	objects map[string]string
	parts   []string // nil if no upload is open
	signer  string   // the key id of the last request
	// fault may answer a request in place of the store.
	fault func(w http.ResponseWriter, r *http.Request) bool
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if s.fault != nil && s.fault(w, r) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	s.signer, _, _ = strings.Cut(credential, "/")
	key, query := strings.TrimPrefix(r.URL.Path, "/backups/"), r.URL.Query()
	content, exists := s.objects[key]
	switch upload := query.Has("uploadId"); {
	case query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for key, content := range s.objects {
			if strings.HasPrefix(key, query.Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(content))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case query.Has("uploads"):
		s.parts = []string{}
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
	case upload && r.Method == http.MethodPut:
		s.parts = append(s.parts, string(body))
	case upload && r.Method == http.MethodPost:
		s.objects[key], s.parts = strings.Join(s.parts, ""), nil
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
	case upload:
		s.parts = nil
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodPut:
		s.objects[key] = string(body)
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case !exists:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum([]byte(content))))
		http.ServeContent(w, r, "", time.Now(), strings.NewReader(content))
	}
}

func (s *store) state() (objects map[string]string, uploading bool, signer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.objects), s.parts != nil, s.signer
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>No.</Message></Error>", code)
	return true
}

// newStore starts a store, and replaces all AWS variables, so that every request goes to it.
func newStore(t *testing.T, fault func(http.ResponseWriter, *http.Request) bool) *store {
	t.Helper()
	s := &store{objects: map[string]string{}, fault: fault}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{
		"HOME": t.TempDir(), "AWS_ENDPOINT_URL": s.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT": s.url, "AWS_REGION": "test",
		"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "secret",
	} {
		t.Setenv(name, value)
	}
	return s
}

// open returns the prefix "p" with parts of four bytes.
func (s *store) open(t *testing.T, o Options) *Bucket {
	t.Helper()
	b, err := New(Location{"backups", "p"}, o)
	if err != nil || b.client.Load().EndpointURL().String() != s.url {
		t.Fatalf("the client is not aimed at the mock: %v", err)
	}
	b.partBytes, b.grace, b.pause = 4, time.Minute, time.Millisecond
	return b
}

func writing(text string, then func() error) func(io.Writer) error {
	return func(w io.Writer) error {
		if _, err := io.WriteString(w, text); err != nil || then == nil {
			return err
		}
		return then()
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"s3://backups": "s3://backups", "S3://backups/": "s3://backups", "s3://backups/a/b c/": "s3://backups/a/b c",
		"s3://": "", "s3:///p": "", "https://backups/p": "", "s3://backups//p": "", "s3://backups/../p": "", "s3://backups/.": "",
		"s3://id:secret@backups/p": "", "s3://id:sec/secret@backups": "", "s3://host:9000/backups": "", "s3://backups/p?key=secret": "",
	} {
		got, err := Parse(text)
		if want != "" && assert.NoError(t, text, err) {
			assert.Equal(t, text, got.String(), want)
		}
		if want == "" && assert.NotEqual(t, text+": error", err, nil) {
			assert.Lacks(t, text+": error", err.Error(), "secret")
		}
	}
}

func TestObjects(t *testing.T) {
	s := newStore(t, nil)
	s.objects["p2/x"], s.objects["p/deeper/x"] = "other", "other"
	b, want := s.open(t, Options{}), map[string]int64{}
	for _, text := range []string{"1", "1234", "12345", "12345678", "123456789"} {
		if err := b.Put(t.Context(), text, writing(text, nil)); err != nil {
			t.Fatal(err)
		}
		want[text] = int64(len(text))
		r, size, err := b.Open(t.Context(), text)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			got, err := io.ReadAll(r)
			assert.NoError(t, text+": read", err)
			assert.Equal(t, text+": content", string(got), text)
			assert.Equal(t, text+": size", size, want[text])
			_, err = r.Seek(0, io.SeekStart)
			assert.NoError(t, text+": seek", err)
		}
		if err := b.Put(t.Context(), text, writing("x"+text[1:], nil)); err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(r)
		assert.ErrorContains(t, err, "replaced")
		assert.NoError(t, text+": close", r.Close())
	}
	delete(want, "1")
	if err := b.Delete(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	if got, err := b.List(t.Context()); err != nil || !maps.Equal(got, want) {
		t.Errorf("listed %v, %v", got, err)
	}
	if _, _, err := b.Open(t.Context(), "1"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a deleted object: %v", err)
	}
}

// TestPartsLeaveWhenFull shows that an upload holds one part, whatever its size.
func TestPartsLeaveWhenFull(t *testing.T) {
	s := newStore(t, nil)
	err := s.open(t, Options{}).Put(t.Context(), "x", writing("aaaabbbbcc", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if got := strings.Join(s.parts, " "); got != "aaaa bbbb" || len(s.objects) != 0 {
			return fmt.Errorf("before the end, the store has the parts %q and the objects %v", got, s.objects)
		}
		return nil
	}))
	if err != nil {
		t.Error(err)
	}
}

func TestBrokenUploadLeavesNothing(t *testing.T) {
	for _, c := range []struct{ name, text, refused, want string }{
		{"the writer fails within one part", "12", "", "unexpected EOF"},
		{"the writer fails later", "123456789", "", "unexpected EOF"},
		{"the context ends", "123456789", "", "canceled"},
		{"a part is refused", "123456789", "PUT partNumber=2&uploadId=u", "No (AccessDenied)"},
		{"the last part is refused", "123456789", "PUT partNumber=3&uploadId=u", "No (AccessDenied)"},
		{"the completion is refused", "123456789", "POST uploadId=u", "No (AccessDenied)"},
	} {
		s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method+" "+r.URL.RawQuery == c.refused && refuse(w, http.StatusForbidden, "AccessDenied")
		})
		ctx, cancel := context.WithCancel(t.Context())
		err := s.open(t, Options{}).Put(ctx, "x", writing(c.text, func() error {
			if strings.Contains(c.name, "writer") {
				return io.ErrUnexpectedEOF
			}
			if strings.Contains(c.name, "context") {
				cancel()
			}
			return nil
		}))
		cancel()
		if assert.NotEqual(t, c.name+": error", err, nil) {
			assert.Contains(t, c.name+": error", err.Error(), c.want)
		}
		objects, uploading, _ := s.state()
		assert.Equal(t, fmt.Sprintf("%s: objects in %v", c.name, objects), len(objects), 0)
		assert.Equal(t, c.name+": an upload is open", uploading, false)
	}
}

func TestHangingStore(t *testing.T) {
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case strings.HasSuffix(r.URL.Path, "/shutdown") && r.URL.Query().Has("uploads"):
			return false
		case strings.HasSuffix(r.URL.Path, "/shutdown"):
			shutDown()
		case strings.HasSuffix(r.URL.Path, "/half"):
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("Content-Length", "10")
			fmt.Fprint(w, "12345")
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
		return true
	})
	b := s.open(t, Options{})
	b.grace = time.Millisecond
	if err := b.Put(ctx, "shutdown", writing("123456789", nil)); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "lifecycle") {
		t.Errorf("an upload during a shutdown: %v", err)
	}
	half, _, err := b.Open(t.Context(), "half")
	if err != nil {
		t.Fatal(err)
	}
	defer half.Close()
	b.timeout, b.partTimeout = 20*time.Millisecond, 20*time.Millisecond
	_, readErr := io.ReadAll(half)
	_, listErr := b.List(t.Context())
	_, _, openErr := b.Open(t.Context(), "x")
	for i, err := range []error{readErr, listErr, openErr, b.Delete(t.Context(), "x"), b.Put(t.Context(), "x", writing("1", nil))} {
		if err == nil || !strings.Contains(err.Error(), "did not respond") {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestCredentials(t *testing.T) {
	const profiles = "[default]\naws_access_key_id=default\naws_secret_access_key=s\n[ops]\naws_access_key_id=ops\naws_secret_access_key=s\n"
	for _, c := range []struct {
		name, variables, file string
		role                  bool
		signer, problem       string
	}{
		{name: "variables win", variables: "AWS_ACCESS_KEY_ID=variable AWS_SECRET_ACCESS_KEY=s", file: profiles, role: true, signer: "variable"},
		{name: "the file wins over the role", file: profiles, role: true, signer: "default"},
		{name: "a profile", variables: "AWS_PROFILE=ops", file: profiles, signer: "ops"},
		{name: "the role", role: true, signer: "role"},
		{name: "the role beside other profiles", file: "[ops]\n", role: true, signer: "role"},
		{name: "no role without the setting", problem: "--s3-instance-role"},
		{name: "half of a pair", variables: "AWS_ACCESS_KEY_ID=variable", role: true, problem: "must both be set"},
		{name: "a mistyped profile", variables: "AWS_PROFILE=opps", file: profiles, role: true, problem: "opps"},
		{name: "a damaged file", file: "[default]\naws_secret_access_key hunter2\n", problem: "name = value"},
	} {
		asked := make(chan string, 10)
		s := newStore(t, func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.HasPrefix(r.URL.Path, "/latest/") {
				return false
			}
			if asked <- r.URL.Path; strings.HasSuffix(r.URL.Path, "/node") {
				fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"role","SecretAccessKey":"s","Expiration":"2999-01-01T00:00:00Z"}`)
			} else {
				fmt.Fprint(w, "node")
			}
			return true
		})
		for variable := range strings.FieldsSeq("AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY= " + c.variables) {
			name, value, _ := strings.Cut(variable, "=")
			t.Setenv(name, value)
		}
		if c.file != "" {
			path := filepath.Join(t.TempDir(), "credentials")
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)
			if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if roleEndpoint() != s.url {
			t.Fatal("the metadata service is not the mock")
		}
		_, err := s.open(t, Options{InstanceRole: c.role}).List(t.Context())
		_, _, signer := s.state()
		assert.Equal(t, c.name+": signer", signer, c.signer)
		if c.problem == "" {
			assert.NoError(t, c.name, err)
		} else if assert.NotEqual(t, c.name+": error", err, nil) {
			assert.Contains(t, c.name+": error", err.Error(), c.problem)
			assert.Lacks(t, c.name+": error", err.Error(), "hunter2")
		}
		if c.signer == "role" {
			assert.Greater(t, c.name+": requests for metadata", len(asked), 0)
		} else {
			assert.Equal(t, c.name+": requests for metadata", len(asked), 0)
		}
	}
}

// TestNoRequestForCredentialsWithoutTheSetting tries the client that a profile with single sign-on would use.
func TestNoRequestForCredentialsWithoutTheSetting(t *testing.T) {
	s := newStore(t, func(http.ResponseWriter, *http.Request) bool { t.Error("a request arrived"); return true })
	if _, err := new(keys).client().Get(s.url); !errors.Is(err, errNoRole) {
		t.Errorf("got %v", err)
	}
}
