package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// leavingRow is a framework in the table of TestCallerLeaves. doc.go describes its server.
type leavingRow struct {
	name     string
	language language // the row is left out unless this is installed
	runtimes bool     // the row runs only with -runtimes
	// start builds the server if necessary, starts it, and returns its URL.
	start    func(*testing.T, tenant) string
	protocol callerProtocol
	// variants are further ways to respond. With "file/download", each column of the route /file also runs against /file/download.
	variants []string
	// endless has the paths, such as "stream", that are also tested with a stream that never ends. The middleware has to cut it off.
	endless []string
	// compresses says that the server has a gzip compressor. Only the columns json and large run, and their caller accepts gzip.
	compresses bool

	// The remaining fields make exceptions. Each string gives the reason.

	blind   string // the server cannot report a disconnect
	buffers string // the caller receives nothing of a stream before its end
	waits   string // a retry waits for a running handler, instead of getting 409
	// unsaved has the columns that are not replayed even if the caller stays.
	unsaved map[string]string
	// holdsBack is like buffers, but only for some variants, such as "stream/reader".
	holdsBack map[string]string
	// streams has the variants, such as "bank/web", that send a stream although their route responds in one piece.
	streams map[string]string
}

// leavingRows is filled by the init functions of the files for each language.
var leavingRows []leavingRow

// serves is the function start of a row whose server needs no build.
func serves(line ...string) func(*testing.T, tenant) string {
	return func(t *testing.T, tn tenant) string { return tn.start(t, line...).line(t) }
}

// leavingColumn is a way to respond.
type leavingColumn struct {
	name, route string
	statuses    []int // the handler responds with one of these
	size        int   // of the content that the test gives to the handler
}

const (
	maxSavedBytes = 256 << 10
	hugeBytes     = 8 << 20 // more than the buffers of a connection hold, so the server is still writing when the caller leaves
	endlessBytes  = -1
	leavingLease  = 5 * time.Second // shorter than bankPause, so a lease must be renewed after the caller has left
)

var leavingColumns = []leavingColumn{
	{"json", "json", []int{201}, 0},
	{"empty", "empty", []int{200, 204}, 0},
	{"redirect", "redirect", []int{302, 303}, 0},
	{"file", "file", []int{200}, 100 << 10},
	{"huge-file", "file", []int{200}, hugeBytes},
	{"stream", "stream", []int{200}, 400},
	{"huge-stream", "stream", []int{200}, 1_200_000},
	{"large", "large", []int{200}, maxSavedBytes},
	{"huge", "large", []int{200}, hugeBytes},
	{"slow-first-byte", "bank", []int{402}, 0},
	{"error", "error", []int{402}, 0},
	{"failure", "failure", []int{500}, 0},
}

// columns returns the common columns and the row's variants of them.
func (row leavingRow) columns() []leavingColumn {
	columns := slices.Clone(leavingColumns)
	if row.compresses {
		columns = slices.DeleteFunc(columns, func(c leavingColumn) bool { return c.name != "json" && c.name != "large" })
	}
	for _, path := range row.variants {
		route, variant, _ := strings.Cut(path, "/")
		for _, c := range leavingColumns {
			if c.route == route {
				columns = append(columns, leavingColumn{c.name + "," + variant, path, c.statuses, c.size})
			}
		}
	}
	return columns
}

// TestCallerLeaves checks that, once a handler has finished, a retry gets what it would have got if the first caller had stayed.
// Only the retry of a stream or a file may find the key blocked instead.
func TestCallerLeaves(t *testing.T) {
	t.Parallel()
	files := writeContents(t)
	for _, row := range leavingRows {
		if !row.language.installed() || row.runtimes && !*runtimes {
			continue
		}
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			server := row.start(t, newTenant(t))
			var columns sync.WaitGroup // the columns mostly wait, so they do not count against -parallel
			for _, column := range row.columns() {
				c := leavingCell{row, column, server + "/" + column.route, files[column.size]}
				columns.Go(func() { t.Run(column.name, c.test) })
			}
			for _, route := range row.endless {
				c := leavingCell{row: row, column: leavingColumn{route: route, size: endlessBytes}, url: server + "/" + route}
				columns.Go(func() { t.Run("endless-"+strings.ReplaceAll(route, "/", ","), c.testEndless) })
			}
			columns.Wait()
		})
	}
}

// content is what a handler sends as a file, a stream or a large body.
type content struct {
	path  string
	bytes []byte
}

// writeContents returns a file of numbered lines for each size in the table.
func writeContents(t *testing.T) map[int]content {
	var lines []byte
	for i := 0; len(lines) < hugeBytes; i++ {
		lines = fmt.Appendf(lines, "line %d\n", i)
	}
	files := map[int]content{}
	for _, column := range leavingColumns {
		file := content{filepath.Join(t.TempDir(), "report.txt"), lines[:column.size]}
		assert.Must(t, os.WriteFile(file.path, file.bytes, 0o600))
		files[column.size] = file
	}
	return files
}

// leavingCell is a column of one row.
type leavingCell struct {
	row     leavingRow
	column  leavingColumn
	url     string
	content content
}

func (c leavingCell) test(t *testing.T) {
	want := c.stay(t)
	var moments sync.WaitGroup
	for moment, leave := range map[string]func(*leavingCall, *testing.T){
		"handler": (*leavingCall).leaveDuringHandler,
		"body":    (*leavingCall).leaveDuringBody,
	} {
		moments.Go(func() { // a moment spends its time in bankPause, or waits for the end of a lease
			t.Run(moment, func(t *testing.T) { c.testMoment(t, leave, want) })
		})
	}
	moments.Wait()
}

func (c leavingCell) waitsForBank() bool { return strings.HasPrefix(c.column.route, "bank") }

// isStream reports whether the handler sends its response in several pieces.
func (c leavingCell) isStream() bool {
	route, _, _ := strings.Cut(c.column.route, "/")
	return route == "stream" || route == "file" || c.row.streams[c.column.route] != ""
}

func (c leavingCell) testMoment(t *testing.T, leave func(*leavingCall, *testing.T), want outcome) {
	call := c.newCall(t)
	leave(call, t)
	got := call.retryUntilFinished(t)
	if c.isStream() && got.isBlocked() {
		return
	}
	if c.row.unsaved[c.column.name] != "" && got.status >= http.StatusInternalServerError {
		got.body = want.body // the framework's message depends on whether the retry has waited
	}
	assert.Must(t, got.compare(want))
}

// testEndless checks that a stream that was cut off counts as a crash.
func (c leavingCell) testEndless(t *testing.T) {
	call := c.newCall(t)
	call.leaveDuringBody(t)
	if got := call.retryUntilFinished(t); !got.isBlocked() {
		t.Fatalf("the retry got %s\nwant 1 run, and a blocked key", got)
	}
}

// stay returns what the retry of a caller who stays gets. It checks that response, because the other retries are compared with it.
func (c leavingCell) stay(t *testing.T) outcome {
	call := c.newCall(t)
	first := call.stay(t)
	if !slices.Contains(c.column.statuses, first.status) || c.column.size > 0 && !bytes.Equal(first.body, c.content.bytes) {
		t.Fatalf("a caller who stays got %s\nwant a status of %v, and %d bytes", first, c.column.statuses, c.column.size)
	}
	if c.row.compresses && c.column.size > 0 && !first.wasCompressed {
		t.Fatalf("a caller who stays got %s\nwant it compressed", first)
	}

	retry := call.retryUntilFinished(t)
	if reason := c.row.unsaved[c.column.name]; reason != "" {
		if isReplay := retry.runs == 1 && retry.status == first.status; isReplay {
			t.Fatalf("the retry got %s\nso remove the exception %q", retry, reason)
		}
		return retry
	}
	var isRight bool
	switch {
	case first.status >= http.StatusInternalServerError:
		isRight = retry.isBlocked()
	case c.column.size > maxSavedBytes:
		isRight = retry.status == http.StatusInternalServerError && retry.code() == "value_not_kept"
	default:
		isRight = retry.status == first.status && bytes.Equal(retry.body, first.body)
	}
	if retry.runs != 1 || !isRight {
		t.Fatalf("a caller who stays got %s\nand its retry got %s", first, retry)
	}
	return retry
}

// outcome is a response, and the number of times that the handler had run by then.
type outcome struct {
	status int
	header http.Header
	body   []byte
	runs   int

	wasCompressed bool
}

func (o outcome) String() string {
	return fmt.Sprintf("%d runs, status %d, %v, %d bytes %.80q", o.runs, o.status, o.header, len(o.body), o.body)
}

// code returns the code of a problem, or "".
func (o outcome) code() string {
	var problem struct{ Code string }
	json.Unmarshal(o.body, &problem) // any other body has no code
	return problem.Code
}

// isBlocked reports whether the handler has run once, and the key waits for a person.
func (o outcome) isBlocked() bool {
	return o.runs == 1 && o.status == http.StatusConflict && o.code() == "outcome_unknown"
}

// compare returns an error unless the outcome equals that of a caller who stayed.
func (o outcome) compare(stayed outcome) error {
	ignored := []string{"Date", "Content-Length", "Connection", "Keep-Alive"}
	got, want := o.header.Clone(), stayed.header.Clone()
	for _, name := range ignored {
		got.Del(name)
		want.Del(name)
	}
	if o.runs != stayed.runs || o.status != stayed.status || !bytes.Equal(o.body, stayed.body) || !maps.EqualFunc(got, want, slices.Equal) {
		return fmt.Errorf("the retry got %s\nbut if the caller stays, it gets %s", o, stayed)
	}
	return nil
}
