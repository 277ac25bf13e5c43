package repository

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/syllecta/syllecta/"

// commonImports are the packages that every package may import.
var commonImports = []string{"internal/ctxtime", "internal/fairshare", "internal/fields", "internal/input", "internal/words"}

// allowedImports lists the packages that each package may import, besides commonImports. Requests walk straight down and back up once.
var allowedImports = map[string][]string{
	"internal/anonymous":           {},
	"internal/assert":              {},
	"internal/mdtest":              {},
	"internal/ctxtime":             {},
	"internal/fairshare":           {},
	"internal/generation":          {},
	"internal/hostdial":            {},
	"internal/inprocess":           {},
	"internal/input":               {},
	"internal/fields":              {},
	"internal/stucktext":           {},
	"internal/words":               {},
	"internal/secretfile":          {},
	"internal/supervisor":          {},
	"internal/diskspace":           {},
	"internal/durable":             {},
	"internal/goversion":           {},
	"internal/headerlimit":         {},
	"internal/httpport":            {},
	"snapshot":                     {},
	"fsm":                          {"fsm/internal/tree", "fsm/store", "snapshot"},
	"fsm/internal/tree":            {},
	"cluster/internal/legacy":      {"fsm", "snapshot"},
	"cluster/internal/wrapper":     {"fsm", "snapshot"},
	"cmd/syllecta/internal/memory": {},
	"cmd/syllecta/internal/owner":  {},
	"cmd/syllecta/internal/bucket": {},
	"fsm/store":                    {"fsm/internal/tree"},
	"cluster":                      {"cluster/internal/autobackup", "cluster/internal/diskmutex", "cluster/internal/legacy", "cluster/internal/propose", "cluster/internal/raftwrap", "cluster/internal/rowstore", "cluster/internal/snaplog", "cluster/internal/snapstore", "cluster/internal/wrapper", "cluster/logstore", "fsm", "fsm/store", "internal/diskspace", "internal/durable", "internal/generation", "internal/hostdial", "internal/secretfile", "snapshot"},
	"cluster/internal/autobackup":  {"cluster/internal/propose", "cluster/internal/snaplog", "cluster/internal/snapstore", "cluster/logstore", "fsm", "internal/durable", "snapshot"},
	"cluster/internal/propose":     {"fsm", "internal/generation"},
	"cluster/internal/raftwrap":    {},
	"cluster/internal/rowstore":    {"fsm/store", "internal/goversion"},
	"cluster/internal/diskmutex":   {},
	"cluster/internal/snaplog":     {"cluster/internal/diskmutex", "cluster/internal/raftwrap", "cluster/internal/snapstore", "fsm", "snapshot"},
	"cluster/internal/snapstore":   {"cluster/internal/rowstore", "cluster/logstore", "fsm", "fsm/store", "snapshot"},
	"cluster/logstore":             {"internal/durable"},
	"api":                          {"api/backoffice", "api/envelope", "api/internal/adminapi", "api/internal/apikey", "api/internal/gatewayapi", "api/internal/listeners", "api/internal/pipeline", "api/internal/recordapi", "api/internal/tenantapi", "api/internal/testhook", "api/internal/warnings", "api/webhook/delivery", "cluster", "fsm", "internal/supervisor"},
	"api/backoffice":               {"api/client", "api/internal/docs", "api/internal/phrase", "api/internal/signin", "api/types", "api/webhook/redact", "internal/inprocess", "internal/stucktext", "internal/supervisor"},
	"api/internal/pipeline":        {"api/internal/apikey", "api/internal/codec", "api/internal/failures", "api/internal/limiter", "api/internal/phrase", "api/internal/problem", "api/internal/signin", "api/internal/testhook", "api/types", "cluster", "fsm", "internal/generation", "internal/headerlimit", "internal/hostdial", "internal/httpport"},
	"api/internal/recordapi":       {"api/internal/codec", "api/internal/limiter", "api/internal/pipeline", "api/internal/problem", "api/types", "cluster", "fsm"},
	"api/internal/gatewayapi":      {"api/envelope", "api/internal/apikey", "api/internal/certificates", "api/internal/codec", "api/internal/limiter", "api/internal/listeners", "api/internal/pipeline", "api/internal/problem", "api/internal/purpose", "api/internal/setup", "api/spelling", "api/types", "api/webhook", "api/webhook/delivery", "api/webhook/redact", "cluster", "fsm"},
	"api/internal/tenantapi":       {"api/backoffice", "api/internal/apikey", "api/internal/codec", "api/internal/pipeline", "api/internal/problem", "api/internal/setup", "api/types", "cluster", "fsm"},
	"api/internal/adminapi":        {"api/internal/gatewayapi", "api/internal/pipeline", "api/internal/problem", "api/internal/tenantapi", "api/internal/warnings", "api/types", "cluster", "fsm", "internal/supervisor"},
	"api/internal/apikey":          {},
	"api/internal/limiter":         {"api/internal/problem", "fsm"},
	"api/internal/listeners":       {"api/types", "cluster", "fsm"},
	"api/internal/setup":           {"api/internal/problem", "api/types", "fsm"},
	"api/internal/signin":          {},
	"api/internal/phrase":          {},
	"api/internal/testhook":        {},
	"api/internal/apitest":         {"api", "api/envelope", "api/internal/adminapi", "api/internal/apikey", "api/internal/codec", "api/internal/fakenode", "api/internal/gatewayapi", "api/internal/listeners", "api/internal/pipeline", "api/internal/problem", "api/internal/recordapi", "api/internal/testhook", "api/openapicheck", "api/types", "api/webhook", "cluster", "fsm", "test/testcluster"},
	"api/internal/fakenode":        {"api/internal/apikey", "cluster", "fsm", "internal/generation"},
	"api/internal/codec/codectest": {"api/internal/codec", "api/internal/problem", "fsm"},
	"api/client":                   {"api/types", "internal/anonymous", "internal/hostdial"},
	"api/client/clienttest":        {"api/client", "api/types", "fsm"},
	"api/client/idempotency":       {"api/client", "api/types"},
	"api/internal/purpose":         {},
	"api/envelope":                 {"internal/secretfile"},
	"api/internal/codec":           {"api/internal/problem", "api/spelling", "api/types", "fsm"},
	"api/internal/apidoc":          {"api/client", "api/internal/codec", "api/internal/docs", "api/internal/problem", "api/types", "fsm"},
	"api/internal/certificates":    {"internal/hostdial"},
	"api/internal/docs":            {},
	"api/internal/problem":         {"api/types", "cluster", "fsm"},
	"api/internal/failures":        {"api/internal/problem", "cluster", "fsm"},
	"api/internal/warnings":        {"api/envelope", "api/internal/failures", "api/internal/phrase", "api/types", "cluster", "fsm", "internal/stucktext", "internal/supervisor"},
	"api/redis":                    {"api", "fsm"},
	"api/spelling":                 {},
	"api/openapicheck":             {},
	"api/types":                    {},
	"api/webhook":                  {"api/envelope", "api/types", "api/webhook/redact", "cluster", "fsm"},
	"api/webhook/redact":           {},
	"api/webhook/delivery":         {"api/envelope", "api/internal/listeners", "api/internal/purpose", "api/webhook", "api/webhook/redact", "cluster", "fsm", "internal/deliverydefaults"},
	"docs":                         {},
	"cmd/syllecta":                 {"api", "docs", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/backupcmd", "cmd/syllecta/internal/cli/clustercmd", "cmd/syllecta/internal/cli/deploycmd", "cmd/syllecta/internal/cli/gatewaycmd", "cmd/syllecta/internal/cli/nodecmd", "cmd/syllecta/internal/cli/recordcmd", "cmd/syllecta/internal/cli/tenantcmd", "cmd/syllecta/internal/server", "cmd/syllecta/internal/service"},
	"cmd/syllecta/internal/server": {"api", "api/client", "api/envelope", "api/redis", "api/types", "api/webhook/delivery", "cluster", "cmd/syllecta/internal/backupfile", "cmd/syllecta/internal/bucket", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/hangup", "cmd/syllecta/internal/memory", "cmd/syllecta/internal/owner", "cmd/syllecta/settings", "internal/hostdial", "internal/inprocess", "internal/supervisor"},
	"cmd/syllecta/internal/apply":  {"api/client", "api/spelling", "api/types", "cmd/syllecta/internal/tomlfile"},
	"cmd/syllecta/internal/proxy":  {"api/client", "api/client/idempotency", "internal/headerlimit", "internal/httpport"},
	"cmd/syllecta/internal/once":   {"api/client", "api/types", "fsm"},
	"cmd/syllecta/bench":           {"api/client", "api/types", "fsm"},
	"cmd/syllecta/dev":             {"api/client", "api/envelope", "api/types", "cmd/syllecta/settings"},
	"cmd/syllecta/settings":        {"api", "api/spelling", "api/webhook/delivery", "cluster", "cluster/logstore", "cmd/syllecta/internal/backupfile", "cmd/syllecta/internal/bucket", "cmd/syllecta/internal/tomlfile", "fsm", "internal/durable"},
	"test/containers":              {},
	"test/failures":                {},
	"test/manual":                  {},
	"test/repository":              {},
	"test/requests":                {},
	"test/alerts":                  {},
	"test/webhooks":                {},
	"test/internal/filesearch":     {"internal/goversion"},
	"test/internal/harness":        {"api/openapicheck", "api/webhook", "test/internal/faults", "test/testcluster"},
	"test/internal/balancer":       {"internal/mdtest", "test/testcluster"},
	"test/internal/faults":         {"test/testcluster"},
	"test/internal/history":        {},
	"test/internal/senders":        {},
	"test/stored":                  {"test/testcluster"},
	"test/testcluster":             {"api/client", "api/types"},

	"cmd/syllecta/packaging/manual": {},
	"cmd/syllecta/packaging/pack":   {},

	"docs/examples/checkout-go":      {"api/client"},
	"docs/examples/queue-consumer":   {"api/client"},
	"docs/examples/quickstart":       {"api/client"},
	"docs/examples/single-sign-on":   {"api/client", "api/types"},
	"docs/examples/tutorial":         {"api/client"},
	"docs/examples/webhook-receiver": {"api/client"},

	"cmd/syllecta/internal/backupfile": {"cluster", "cmd/syllecta/internal/bucket", "internal/diskspace"},

	"cmd/syllecta/internal/cli":            {"api/client", "api/spelling", "api/types", "cmd/syllecta/internal/owner", "internal/anonymous", "internal/secretfile"},
	"cmd/syllecta/internal/cli/backupcmd":  {"api/client", "api/envelope", "api/types", "cluster", "cmd/syllecta/internal/backupfile", "cmd/syllecta/internal/bucket", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/clustercmd", "cmd/syllecta/internal/cli/tenantcmd", "fsm", "internal/durable", "snapshot"},
	"cmd/syllecta/internal/cli/clitest":    {"api/client", "cmd/syllecta/internal/cli", "internal/secretfile", "test/testcluster"},
	"cmd/syllecta/internal/cli/clustercmd": {"api/client", "api/types", "cmd/syllecta/internal/cli"},
	"cmd/syllecta/internal/cli/deploycmd":  {"api/client", "api/envelope", "api/types", "cluster", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/deploycmd/internal/clusterfile", "cmd/syllecta/internal/cli/deploycmd/internal/machine", "cmd/syllecta/internal/cli/deploycmd/internal/rollout", "cmd/syllecta/internal/service", "cmd/syllecta/internal/tomlfile", "cmd/syllecta/settings", "internal/durable", "internal/secretfile"},
	"cmd/syllecta/internal/cli/gatewaycmd": {"api/client", "api/types", "api/webhook", "cmd/syllecta/internal/cli", "fsm", "internal/deliverydefaults", "internal/stucktext"},
	"cmd/syllecta/internal/cli/nodecmd":    {"cluster", "cmd/syllecta/dev", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/owner", "cmd/syllecta/internal/server", "cmd/syllecta/internal/service", "cmd/syllecta/settings"},
	"cmd/syllecta/internal/cli/recordcmd":  {"api/client", "api/types", "cmd/syllecta/bench", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/hangup", "cmd/syllecta/internal/once", "cmd/syllecta/internal/proxy", "fsm", "internal/secretfile"},
	"cmd/syllecta/internal/cli/tenantcmd":  {"api/client", "api/types", "cmd/syllecta/internal/apply", "cmd/syllecta/internal/cli", "fsm"},
	"cmd/syllecta/internal/hangup":         {},
	"cmd/syllecta/internal/tomlfile":       {},
	"cmd/syllecta/internal/service":        {"cluster", "cmd/syllecta/internal/cli", "cmd/syllecta/settings"},

	"cmd/syllecta/internal/cli/deploycmd/internal/machine":     {"cluster", "cmd/syllecta/internal/server", "cmd/syllecta/internal/service", "cmd/syllecta/internal/tomlfile", "cmd/syllecta/settings", "fsm", "internal/durable", "internal/secretfile"},
	"cmd/syllecta/internal/cli/deploycmd/internal/clusterfile": {"cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/deploycmd/internal/machine", "cmd/syllecta/internal/tomlfile", "cmd/syllecta/settings"},
	"cmd/syllecta/internal/cli/deploycmd/internal/rollout":     {"api/client", "api/envelope", "api/types", "cluster", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/deploycmd/internal/clusterfile", "cmd/syllecta/internal/cli/deploycmd/internal/machine", "cmd/syllecta/internal/service", "cmd/syllecta/internal/tomlfile", "cmd/syllecta/settings", "fsm", "internal/durable", "internal/secretfile"},
	"internal/deliverydefaults":                                {},
}

type goPackage struct {
	ImportPath, Dir, Doc string
	Imports, Deps        []string
	GoFiles              []string
}

var packagesAsJSON = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,Doc,Imports,Deps,GoFiles", "./...")
	cmd.Dir = "../.."
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

func listPackages(t *testing.T) (all []goPackage) {
	t.Helper()
	out, err := packagesAsJSON()
	if err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

// dependencies returns a line for each package that the named one imports, directly or not.
func dependencies(t *testing.T, name string) []byte {
	t.Helper()
	all := listPackages(t)
	i := slices.IndexFunc(all, func(p goPackage) bool { return p.ImportPath == module+name })
	if i < 0 {
		t.Fatalf("there is no package %s", name)
	}
	return []byte(strings.Join(all[i].Deps, "\n"))
}

func TestImportsPointOneWay(t *testing.T) {
	t.Parallel()
	packages := listPackages(t)
	if len(packages) < len(allowedImports) {
		t.Fatalf("found %d packages, want at least %d", len(packages), len(allowedImports))
	}
	for _, p := range packages {
		name := strings.TrimPrefix(p.ImportPath, module)
		allowed, known := allowedImports[name]
		if !known {
			t.Errorf("%s is not in the table of packages", name)
		}
		for _, imported := range p.Imports {
			if other, ours := strings.CutPrefix(imported, module); ours && !slices.Contains(commonImports, other) && !slices.Contains(allowed, other) {
				t.Errorf("%s must not import %s", name, other)
			}
		}
	}
}

// TestInternalImportsNoOtherFolder holds whatever allowedImports says: every folder uses internal, so an import in the other
// direction would point upward. Test files are exempt, because Imports leaves them out.
func TestInternalImportsNoOtherFolder(t *testing.T) {
	t.Parallel()
	const internal = module + "internal/"
	for _, p := range listPackages(t) {
		if !strings.HasPrefix(p.ImportPath, internal) {
			continue
		}
		for _, imported := range p.Imports {
			if strings.HasPrefix(imported, module) && !strings.HasPrefix(imported, internal) {
				t.Errorf("%s must not import %s; pass it plain values instead", p.ImportPath, imported)
			}
		}
	}
}

// TestWallsBetweenLibraries keeps each outside library in the packages that know what it is for.
func TestWallsBetweenLibraries(t *testing.T) {
	t.Parallel()
	homes := map[string][]string{
		"net/http":                 {"api", "api/backoffice", "api/client", "api/client/clienttest", "api/client/idempotency", "api/internal/apidoc", "api/internal/adminapi", "api/internal/apitest", "api/internal/certificates", "api/internal/gatewayapi", "api/internal/listeners", "api/internal/pipeline", "api/internal/problem", "api/internal/recordapi", "api/openapicheck", "api/webhook", "api/webhook/delivery", "api/webhook/redact", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/backupcmd", "cmd/syllecta/internal/cli/clitest", "cmd/syllecta/internal/cli/clustercmd", "cmd/syllecta/internal/cli/deploycmd/internal/rollout", "cmd/syllecta/internal/cli/gatewaycmd", "cmd/syllecta/internal/cli/recordcmd", "cmd/syllecta/bench", "cmd/syllecta/dev", "cmd/syllecta/internal/apply", "cmd/syllecta/internal/bucket", "cmd/syllecta/internal/once", "cmd/syllecta/internal/proxy", "docs/examples/single-sign-on", "docs/examples/tutorial", "docs/examples/webhook-receiver", "internal/inprocess", "internal/headerlimit", "internal/httpport"},
		"github.com/hashicorp/":    {"cluster", "cluster/internal/raftwrap", "cluster/internal/propose", "cluster/internal/snaplog", "cluster/internal/snapstore", "cluster/logstore"},
		"github.com/spf13/":        {"cmd/syllecta", "cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/backupcmd", "cmd/syllecta/internal/cli/clitest", "cmd/syllecta/internal/cli/clustercmd", "cmd/syllecta/internal/cli/deploycmd", "cmd/syllecta/internal/cli/gatewaycmd", "cmd/syllecta/internal/cli/nodecmd", "cmd/syllecta/internal/cli/recordcmd", "cmd/syllecta/internal/cli/tenantcmd", "cmd/syllecta/internal/cli/deploycmd/internal/machine", "cmd/syllecta/internal/service", "cmd/syllecta/settings"},
		"github.com/jedib0t/":      {"cmd/syllecta/internal/cli", "cmd/syllecta/internal/cli/clustercmd", "cmd/syllecta/internal/cli/gatewaycmd", "cmd/syllecta/internal/cli/nodecmd", "cmd/syllecta/internal/cli/recordcmd", "cmd/syllecta/internal/cli/tenantcmd"},
		"github.com/julienschmidt": {"api/internal/pipeline"},
		"github.com/cockroachdb/":  {"cluster/internal/rowstore"},
		"github.com/minio/":        {"cmd/syllecta/internal/bucket"},
		"go.etcd.io/":              {"cluster/logstore"},
		"golang.org/x/time/":       {"api/internal/gatewayapi", "api/internal/limiter", "api/webhook/delivery"},
	}
	for _, p := range listPackages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		if slices.Contains([]string{"test/internal/harness", "test/internal/filesearch", "test/internal/senders"}, name) {
			continue // Only tests import them, and tests may use any library.
		}
		for _, imported := range p.Imports {
			for library, users := range homes {
				if strings.HasPrefix(imported, library) && !slices.Contains(users, name) {
					t.Errorf("%s imports %s, which belongs to %v", name, imported, users)
				}
			}
		}
	}
}

func TestClientsLinkNoPebble(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("go", "list", "-deps", module+"api/client/...").Output()
	if err != nil || !strings.Contains(string(out), module+"fsm/store") {
		t.Fatalf("the dependencies of the clients lack the state machine of clienttest (%v):\n%s", err, out)
	}
	if linked := regexp.MustCompile(`.*cockroachdb.*`).Find(out); linked != nil {
		t.Errorf("the clients link %s", linked)
	}
}

func TestEveryPackageIsDocumented(t *testing.T) {
	t.Parallel()
	for _, p := range listPackages(t) {
		if p.Doc == "" {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}

// TestRecordsNeedNoGateway follows indirect imports, too.
func TestRecordsNeedNoGateway(t *testing.T) {
	t.Parallel()
	gateway := regexp.MustCompile(`(?m)^` + module + `(api/(webhook.*|envelope|internal/(gatewayapi|certificates))|internal/deliverydefaults)$`)
	for name, needs := range map[string]bool{"pipeline": false, "recordapi": false, "gatewayapi": true} {
		out := dependencies(t, "api/internal/"+name)
		if linked := gateway.FindAll(out, -1); needs != (linked != nil) {
			t.Errorf("of the gateway, %s links %s", name, linked)
		}
	}
}

// TestWallsBetweenCommands follows indirect imports, too. Each test binary that links a node takes seconds longer to build.
func TestWallsBetweenCommands(t *testing.T) {
	t.Parallel()
	const node, gateway = `api|cluster`, `api/webhook.*|internal/deliverydefaults|.*/gatewaycmd`
	for name, forbidden := range map[string]string{
		"cli":            node + "|" + gateway,
		"cli/clitest":    node + "|" + gateway,
		"cli/recordcmd":  node + "|" + gateway,
		"cli/gatewaycmd": node,
		"cli/tenantcmd":  node,
		"cli/clustercmd": node,
	} {
		out := dependencies(t, "cmd/syllecta/internal/"+name)
		if linked := regexp.MustCompile(`(?m)^` + module + `(` + forbidden + `)$`).Find(out); linked != nil {
			t.Errorf("%s links %s", name, linked)
		}
	}
}

func TestModuleIsPlain(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, directive := range []string{"replace", "exclude", "toolchain"} {
		if regexp.MustCompile(`(?m)^` + directive + `\b`).Match(raw) {
			t.Errorf("go.mod has a %s directive: a user's build would differ from ours", directive)
		}
	}
}
