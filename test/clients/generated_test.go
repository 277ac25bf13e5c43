package clients

import (
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

// generatedReport is what each program in testdata/generated prints.
const generatedReport = `claim: locked true, fence above 32 bits true
renew: 90000
save: true
replay: cached true, body paid, cookies a b
error: 409 lock_lost
batch: locked true, cached true, renewed 90000, saved true, rejected 409 lock_lost, released true
claims: locked true, rejected fingerprint_mismatch
records: 2 locked, 2 completed, same fence true
sources: stripe
events: stripe
`

// TestGeneratedClients generates clients with the guide's commands, and lets them call a follower. The two libraries for Java
// decode differently: Gson checks each object against its schema, and Jackson accepts any object.
func TestGeneratedClients(t *testing.T) {
	testcluster.Nightly(t)
	testcluster.Need(t, "bash", "curl", "javac", "mvn")
	t.Parallel()
	_, env := startDev(t)
	r := &reader{dir: t.TempDir(), env: append(env, "PROGRAMS="+assert.MustGet(filepath.Abs("testdata/generated")))}
	generateClients(t, r)

	for name, commands := range map[string]string{
		"go":          `mkdir tour; cp "$PROGRAMS/tour.go" tour; GOWORK=off go run ./tour >report`,
		"java":        javaTour("okhttp"),
		"java-native": javaTour("native"),
	} {
		t.Run(name, func(t *testing.T) {
			r.run(t, "tenant="+name+`
				syllecta tenant create $tenant
				echo whsec_example | syllecta source create stripe --tenant $tenant --secret-file -
				syllecta source test stripe --tenant $tenant
				SYLLECTA_API_KEY=$(syllecta key create --tenant $tenant --scope={records:write,{records,webhooks,events}:read} |
					grep -oE 'ck_\S{30,}')
				curl -fsSL -X PUT $SYLLECTA_SERVER/v1/record -H "Authorization: Bearer $SYLLECTA_API_KEY" \
					-d '{"scope": "logins", "key": "a", "headers": {"Set-Cookie": ["a", "b"]}}'
				cd syllecta-$tenant
				`+commands)
			if got := printed(filepath.Join(r.dir, "syllecta-"+name, "report")); got != generatedReport {
				t.Errorf("the program printed:\n%swant:\n%s", got, generatedReport)
			}
		})
	}
}

func generateClients(t *testing.T, r *reader) {
	version := inHTTPGuide(t, `tested with version ([\d.]+):`)
	r.run(t, "mvn --quiet --batch-mode dependency:copy -DoutputDirectory=. -Dartifact=org.openapitools:openapi-generator-cli:"+version)
	r.run(t, `openapi-generator-cli() { java -XX:TieredStopAtLevel=1 -jar openapi-generator-cli-*.jar "$@"; }
		SERVER=$SYLLECTA_SERVER
		`+mdtest.Read(t, httpGuide).Code("sh")+`
		openapi-generator-cli generate -i openapi.json -g java -o syllecta-java-native -p $OPTIONS --library native`)
}

// javaTour returns the commands that compile a whole generated client, and run Tour.java with it.
func javaTour(library string) string {
	return `mvn --quiet --batch-mode dependency:copy-dependencies -DincludeScope=compile -DoutputDirectory=lib
		javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -cp 'lib/*' -d classes $(find src/main -name '*.java') \
			"$PROGRAMS/Tour.java" "$PROGRAMS/` + library + `/Library.java"
		java -XX:TieredStopAtLevel=1 -cp 'lib/*:classes' Tour >report`
}
