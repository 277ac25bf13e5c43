package backoffice

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/internal/docs"
	"github.com/syllecta/syllecta/internal/supervisor"
)

// root is the path of the Backoffice.
const root = "/backoffice"

// Config has the settings and functions that the node gives to its Backoffice.
type Config struct {
	// API serves /v1. It accepts the Caller in a request's context in place of credentials, see CallerOf.
	API http.Handler
	// OpenAPI is the description of the API, for /docs.
	OpenAPI []byte
	// ClusterID returns the id of the cluster, or "" while the node does not know it.
	ClusterID func() string
	// Key returns the secret for a purpose, or nil while the node does not know it yet. All nodes of the cluster derive the
	// same secret, and only they can.
	Key func(purpose string) []byte
	// OperatorID returns the value of Caller.Key for a person who has signed in with the operator token.
	OperatorID func() string
	// Closed turns off signing in at this node. The node then serves only the pages that need no session.
	Closed bool
	// NoToken is set if the node is Closed only because it has no admin token.
	NoToken bool
	// PublicURL is the URL at which people reach the Backoffice, without a path. If it is nil, each request's own scheme and
	// host are used.
	PublicURL *url.URL
	// SessionIdle is how long a session lasts after the last click.
	SessionIdle time.Duration
	// Supervisor is the program that runs the node. The advice that pages give about a node that is down depends on it.
	Supervisor supervisor.Kind
	// JoinFlags complete the command for adding a node, which begins with the node's id, its data directory and --join.
	JoinFlags []string
	Now       func() time.Time
}

// Backoffice serves the web pages of a node.
type Backoffice struct {
	cfg     Config
	api     *client.Client // calls the API as the visitor whom each call's context names
	pages   []pageRow
	mux     *http.ServeMux
	origins *http.CrossOriginProtection

	largeFormSlots formSlots
}

// New returns the Backoffice.
func New(cfg Config) (*Backoffice, error) {
	b := &Backoffice{cfg: cfg, pages: pages, mux: http.NewServeMux(), origins: http.NewCrossOriginProtection()}
	if cfg.PublicURL != nil {
		if err := b.origins.AddTrustedOrigin(cfg.PublicURL.Scheme + "://" + cfg.PublicURL.Host); err != nil {
			return nil, fmt.Errorf("the public URL: %w", err)
		}
	}
	var err error
	if b.api, err = newClient(cfg.API); err != nil {
		return nil, err
	}

	b.mux.HandleFunc("GET "+staticPath+"{file}", serveStatic)
	site := docs.New(cfg.OpenAPI, frame, !cfg.Closed)
	for _, path := range docs.Paths() {
		b.mux.Handle("GET "+path, serveDocs(site))
	}
	for i := range pages {
		row := &pages[i]
		// A node with Config.Closed also omits the sign-in pages, because other nodes would accept a session that began
		// here.
		if cfg.Closed && row.involvesSession() {
			continue
		}
		b.mux.Handle(row.pattern, b.handler(row))
	}
	if !cfg.Closed {
		b.mux.Handle("GET "+root+"/{$}", http.RedirectHandler(root, http.StatusMovedPermanently))
	}
	if cfg.NoToken {
		b.mux.Handle(root, b.handler(&noTokenRow))
		b.mux.Handle(root+"/", b.handler(&noTokenRow))
	}
	return b, nil
}

// noTokenRow replaces all pages on a node without an admin token. Its page explains how to turn the Backoffice on.
var noTokenRow = pageRow{template: "no-token.html", open: true, show: func(_ context.Context, v *visit) (page, error) {
	v.send(http.StatusNotFound, v.row.template, nil)
	return sent{}, nil
}}

// policy is the Content-Security-Policy. A page may load only files of this node, and no site may embed it in a frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// ServeHTTP serves a page. It relies on the API's server to refuse paths that are not canonical.
func (b *Backoffice) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	if b.secure(r) { // browsers warn about this header on plain HTTP
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
	}
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Frame-Options", "DENY")
	b.mux.ServeHTTP(w, r)
}

// secure reports whether people reach the Backoffice by https.
func (b *Backoffice) secure(r *http.Request) bool {
	if b.cfg.PublicURL != nil {
		return b.cfg.PublicURL.Scheme == "https"
	}
	return r.TLS != nil
}

// origin returns the address at which people reach the node or the cluster, such as https://syllecta.shop.example.
func (b *Backoffice) origin(r *http.Request) string {
	host := r.Host
	if b.cfg.PublicURL != nil {
		host = b.cfg.PublicURL.Host
	}
	if b.secure(r) {
		return "https://" + host
	}
	return "http://" + host
}
