package backoffice

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"html/template"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/syllecta/syllecta/internal/words"
)

// staticPath is the path prefix of the static files. Each file's name includes a hash of its content, so browsers may cache
// it for a year.
const staticPath = root + "/static/"

//go:embed static/app.* static/icons.svg static/favicon.svg static/vendor/htmx.min.js
var staticSources embed.FS

//go:embed templates/*.html
var templateSources embed.FS

// staticFile is a static file, ready to be served.
type staticFile struct {
	contentType   string
	plain, zipped []byte
}

// loadStatic fills these maps once. Afterwards they are only read.
var (
	staticFiles = make(map[string]*staticFile) // by the name with the hash
	staticNames = make(map[string]string)      // maps a plain name to the name with the hash
)

// loadStatic prepares the static files. The served app.js contains both htmx and our own scripts, which saves a request.
// open.js is for the pages that are shown without a session, which need neither htmx nor live updates.
var loadStatic = sync.OnceFunc(func() {
	addStatic("app.css", "text/css; charset=utf-8", "static/app.css")
	addStatic("app.js", "text/javascript; charset=utf-8",
		"static/vendor/htmx.min.js", "static/app.js", "static/app.copy.js", "static/app.focus.js", "static/app.forms.js",
		"static/app.live.js", "static/app.selection.js")
	addStatic("open.js", "text/javascript; charset=utf-8", "static/app.js", "static/app.copy.js", "static/app.forms.js")
	addStatic("icons.svg", "image/svg+xml", "static/icons.svg")
	addStatic("favicon.svg", "image/svg+xml", "static/favicon.svg")
})

// indentsAndComments matches the parts of our style sheet and script that are removed before browsers get them.
var indentsAndComments = regexp.MustCompile(`(?m)^ *(// .*\n)?|/\* .*? \*/`)

func addStatic(name, contentType string, sources ...string) {
	f := &staticFile{contentType: contentType}
	for _, source := range sources {
		part, err := staticSources.ReadFile(source)
		if err != nil {
			panic(err)
		}
		if strings.HasPrefix(source, "static/app.") {
			part = indentsAndComments.ReplaceAll(part, nil)
		}
		f.plain = append(append(f.plain, part...), '\n')
	}
	f.zipped = compress(f.plain)
	sum := sha256.Sum256(f.plain)
	extension := path.Ext(name)
	staticNames[name] = strings.TrimSuffix(name, extension) + "." + hex.EncodeToString(sum[:5]) + extension
	staticFiles[staticNames[name]] = f
}

// compressors pools gzip writers, because each has about a megabyte of tables.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func compress(plain []byte) []byte {
	z := compressors.Get().(*gzip.Writer)
	defer compressors.Put(z)
	var zipped bytes.Buffer
	z.Reset(&zipped)
	z.Write(plain)
	z.Close()
	return zipped.Bytes()
}

// negotiateGzip reports whether the response must be compressed, and sets the headers that say so.
func negotiateGzip(h http.Header, r *http.Request) bool {
	h.Set("Vary", "Accept-Encoding")
	accepted := strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
	if accepted {
		h.Set("Content-Encoding", "gzip")
	}
	return accepted
}

// serveStatic serves a static file. The content behind a name never changes.
func serveStatic(w http.ResponseWriter, r *http.Request) {
	loadStatic()
	f := staticFiles[r.PathValue("file")]
	if f == nil {
		http.Error(w, "there is no such file", http.StatusNotFound)
		return
	}
	h := w.Header()
	content := f.plain
	if negotiateGzip(h, r) {
		content = f.zipped
	}
	h.Set("Cache-Control", "public, max-age=31536000, immutable")
	h.Set("Content-Type", f.contentType)
	h.Set("Content-Length", strconv.Itoa(len(content)))
	w.Write(content)
}

// frame returns the templates of the page layout and of the parts that pages share. The documentation pages use them, too.
// The returned template is never executed itself: callers clone it first.
var frame = sync.OnceValue(func() *template.Template {
	loadStatic()
	return template.Must(template.New("").Funcs(template.FuncMap{
		"static":  func(name string) string { return staticPath + staticNames[name] },
		"number":  words.Number,
		"spelled": spelled,
		"date":    func(t time.Time) string { return t.Format("2 January") },
	}).ParseFS(templateSources, "templates/layout.html", "templates/parts.html"))
})

// templates has a template set for each page: the layout, the parts, and its own files, such as sources.html and
// sources.new.html. They are parsed on first use, so that commands which serve no page skip that work.
var templates = sync.OnceValue(parseTemplates)

func parseTemplates() map[string]*template.Template {
	sets := make(map[string]*template.Template)
	files, err := templateSources.ReadDir("templates")
	if err != nil {
		panic(err)
	}
	for _, f := range files {
		page, suffix, _ := strings.Cut(f.Name(), ".")
		if suffix == "html" && page != "layout" && page != "parts" {
			set := template.Must(frame().Clone())
			sets[f.Name()] = template.Must(set.ParseFS(templateSources, "templates/"+page+".*"))
		}
	}
	return sets
}
