package adminapi

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
)

const (
	profilesPath = "/debug/pprof"
	cpuProfile   = "profile" // the name under which Go's tools ask for it

	defaultProfileSeconds, maxProfileSeconds = 30, 120
)

// profileNames leave out the command line, which may have a proxy's password, and traces, whose size has no bound.
var profileNames = []string{"allocs", "goroutine", "heap", cpuProfile, "threadcreate"}

const profileType, textType = "application/octet-stream", "text/plain; charset=utf-8"

// profileRoutes serve Go's profiles of the node that is asked. Their formats are Go's, so they are no part of the API's description.
// Package net/http/pprof would serve more than profileNames, and for any number of seconds.
func profileRoutes() []pipeline.Route[*request] {
	serve, query := pipeline.Raw(showProfile, "profile"), []string{"seconds", "debug", "gc"}
	return []pipeline.Route[*request]{
		{Method: "GET", Path: profilesPath, Role: pipeline.RoleAdmin, Query: query, Internal: true, Endpoint: serve},
		{Method: "GET", Path: profilesPath + "/*profile", Role: pipeline.RoleAdmin, Query: query, Internal: true, Endpoint: serve},
	}
}

func showProfile(_ http.ResponseWriter, req *request) error {
	name := strings.TrimPrefix(req.Param("profile"), "/")
	contentType, out := profileType, new(bytes.Buffer)
	var err error
	switch {
	case name == "":
		contentType = textType
		for _, name := range profileNames {
			fmt.Fprintln(out, profilesPath+"/"+name)
		}
	case !slices.Contains(profileNames, name):
		err = problem.NotFound.New("there is no such profile; there are %s", strings.Join(profileNames, ", "))
	case name == cpuProfile:
		err = req.profileCPU(out)
	default:
		contentType, err = req.profileNow(name, out)
	}
	req.Respond(http.StatusOK, contentType, out.Bytes())
	return err
}

// profileNow writes a profile of this moment.
func (req *request) profileNow(name string, out io.Writer) (contentType string, err error) {
	if req.HTTP().URL.Query().Has("seconds") {
		return "", problem.InvalidField.New("only the CPU profile takes seconds; fetch this one twice, and compare with go tool pprof -base")
	}
	debug, err := req.profileParameter("debug", 0, 0, 2)
	if err != nil {
		return "", err
	}
	collect, err := req.profileParameter("gc", 0, 0, 1)
	if err != nil {
		return "", err
	}
	if collect > 0 {
		runtime.GC()
	}
	if contentType = profileType; debug > 0 {
		contentType = textType
	}
	return contentType, pprof.Lookup(name).WriteTo(out, debug)
}

// profileCPU ends early, with what it has, when the node stops.
func (req *request) profileCPU(out io.Writer) error {
	seconds, err := req.profileParameter("seconds", defaultProfileSeconds, 1, maxProfileSeconds)
	if err != nil {
		return err
	}
	ctx, cancel, err := req.Linger(time.Duration(seconds) * time.Second)
	if err != nil {
		return err
	}
	defer cancel()
	if pprof.StartCPUProfile(out) != nil { // its only failure
		return problem.Conflict.New("this node is taking another CPU profile")
	}
	defer pprof.StopCPUProfile()
	<-ctx.Done()
	return nil
}

func (req *request) profileParameter(name string, def, low, high int) (int, error) {
	n, err := strconv.Atoi(cmp.Or(req.HTTP().URL.Query().Get(name), strconv.Itoa(def)))
	if err != nil || n < low || n > high {
		return 0, problem.InvalidField.New("%s must be a whole number from %d to %d", name, low, high)
	}
	return n, nil
}
