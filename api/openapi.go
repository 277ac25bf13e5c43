package api

import (
	_ "embed"
	"net/http"
	"strconv"

	"github.com/syllecta/syllecta/api/internal/pipeline"
)

//go:generate go test -run ^TestOpenAPI$ -write-openapi

// openAPI is the description of the API. Package apidoc makes it from the table of routes and the types.
//
//go:embed openapi.json
var openAPI []byte

// openAPICaching lets clients cache the description, which changes only with a release.
var openAPICaching = []string{"public, max-age=3600"}

// showOpenAPI writes the description directly to w, so that no request needs a copy of it.
func showOpenAPI(w http.ResponseWriter, _ *pipeline.Request) error {
	h := w.Header()
	h["Cache-Control"] = openAPICaching
	h["Content-Type"] = []string{"application/json"}
	h["Content-Length"] = []string{strconv.Itoa(len(openAPI))}
	_, err := w.Write(openAPI)
	return err
}
