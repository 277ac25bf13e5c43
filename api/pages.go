package api

import (
	"time"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/internal/pipeline"
)

// pageRoutes returns the routes that lead to the Backoffice, which is the web interface. The individual pages are listed in
// the route tables of package backoffice.
func pageRoutes(b *backoffice.Backoffice) (all []pipeline.Route[*pipeline.Request]) {
	for _, at := range []struct{ method, path string }{
		{"GET", "/"}, {"GET", "/docs"}, {"GET", "/docs/concepts"}, {"GET", "/docs/admin"}, {"GET", "/docs/errors"},
		{"GET", "/backoffice"}, {"GET", "/backoffice/*page"}, {"POST", "/backoffice/*page"},
	} {
		all = append(all, pipeline.Route[*pipeline.Request]{
			Method: at.method, Path: at.path, Role: pipeline.RolePublic, Internal: true, Endpoint: pipeline.Page(b),
		})
	}
	return all
}

func (s *Server) newBackoffice(cfg *Config) (*backoffice.Backoffice, error) {
	return backoffice.New(backoffice.Config{
		API:         s,
		OpenAPI:     openAPI,
		ClusterID:   s.clusterID,
		Key:         s.pipeline.BackofficeKey,
		OperatorID:  s.pipeline.OperatorID,
		NoToken:     cfg.AdminToken == "" && !cfg.NoBackoffice,
		Closed:      cfg.AdminToken == "" || cfg.NoBackoffice,
		PublicURL:   cfg.PublicURL,
		SessionIdle: cfg.SessionIdle,
		Supervisor:  cfg.Supervisor,
		JoinFlags:   cfg.JoinFlags,
		Now:         func() time.Time { return s.pipeline.Date() },
	})
}

func (s *Server) clusterID() string {
	if n := s.pipeline.Node(); n != nil {
		return n.Directory().ClusterID
	}
	return ""
}
