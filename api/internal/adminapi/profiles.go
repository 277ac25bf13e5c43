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

	defaultProfileSeconds = 30
	maxProfileSeconds     = 120
)

// profileNames are the profiles that a node serves. pprof's cmdline is left out, because the command line may contain a
// proxy's password. Execution traces are left out, because their size has no limit.
var profileNames = []string{"allocs", "goroutine", "heap", cpuProfile, "threadcreate"}

const (
	profileType = "application/octet-stream"
	textType    = "text/plain; charset=utf-8"
)

// profileRoutes returns the routes that serve Go's profiles. Each node serves its own profiles. Go defines their formats, so
// the OpenAPI description leaves these routes out. Package net/http/pprof is not used, because it would serve more profiles
// than those in profileNames, and would not limit their duration.
func profileRoutes() []pipeline.Route[*request] {
	serve := pipeline.Raw(showProfile, "profile")
	query := []string{"seconds", "debug", "gc"}
	return []pipeline.Route[*request]{
		{Method: "GET", Path: profilesPath, Role: pipeline.RoleAdmin, Query: query, Internal: true, Endpoint: serve},
		{Method: "GET", Path: profilesPath + "/*profile", Role: pipeline.RoleAdmin, Query: query, Internal: true, Endpoint: serve},
	}
}

func showProfile(_ http.ResponseWriter, req *request) error {
	name := strings.TrimPrefix(req.Param("profile"), "/")
	contentType := profileType
	out := new(bytes.Buffer)
	var err error
	switch {
	case name == "":
		contentType = textType
		for _, name := range profileNames {
			fmt.Fprintln(out, profilesPath+"/"+name)
		}
	case !slices.Contains(profileNames, name):
		err = problem.NotFound.New("unknown profile %s; use one of %s", problem.Quote(name), strings.Join(profileNames, ", "))
	case name == cpuProfile:
		err = req.profileCPU(out)
	default:
		contentType, err = req.profileNow(name, out)
	}
	req.Respond(http.StatusOK, contentType, out.Bytes())
	return err
}

// profileNow writes a profile that shows the current state, such as the heap profile.
func (req *request) profileNow(name string, out io.Writer) (contentType string, err error) {
	if req.HTTP().URL.Query().Has("seconds") {
		return "", problem.InvalidField.New("seconds applies only to the CPU profile; fetch this profile twice, " +
			"and compare with go tool pprof -base")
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
	contentType = profileType
	if debug > 0 {
		contentType = textType
	}
	return contentType, pprof.Lookup(name).WriteTo(out, debug)
}

// profileCPU writes a CPU profile. If the node stops, the profile ends early and has the samples so far.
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
	if pprof.StartCPUProfile(out) != nil { // it fails only if another profile is running
		return problem.Conflict.New("a CPU profile is already running on this node; try again when it has finished")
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
