package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

// javaLibraries has the libraries of java/pom.xml.
const javaLibraries = "java/target/dependency"

// javaCaller sends one request to /v1/record, and prints the status. It prints "sleeps" instead if the client begins to
// wait for a retry. The statements that replace SEND have to assign the status.
const javaCaller = `
import java.util.Arrays;
import org.apache.hc.client5.http.impl.*;
import org.apache.hc.client5.http.impl.classic.*;
import org.apache.hc.core5.http.*;
import org.apache.hc.core5.http.io.support.ClassicRequestBuilder;
import org.apache.hc.core5.http.protocol.HttpContext;
import org.springframework.http.HttpMethod;
import org.springframework.http.client.HttpComponentsClientHttpRequestFactory;
import org.springframework.web.client.*;

class Caller {
    public static void main(String[] args) throws Exception {
        String method = args[0];
        String body = args[1];
        String url = System.getenv("SYLLECTA_SERVER") + "/v1/record";
        String authorization = "Bearer " + System.getenv("SYLLECTA_API_KEY");
        Thread caller = Thread.currentThread();
        new Thread(() -> {
            while (Arrays.stream(caller.getStackTrace()).noneMatch(frame -> frame.getMethodName().equals("sleep"))) {
                java.util.concurrent.locks.LockSupport.parkNanos(100_000_000);
            }
            System.out.print("sleeps");
            System.exit(0);
        }).start();
        int status;
        SEND
        System.out.print(status);
        System.exit(0);
    }
}`

const (
	sendWithApache = `
		var request = ClassicRequestBuilder.create(method).setUri(url).setHeader("Authorization", authorization)
			.setEntity(body, ContentType.APPLICATION_JSON).build();
		status = http.execute(request, HttpResponse::getCode);`
	sendWithSpring = `
		try {
			status = rest.method(HttpMethod.valueOf(method)).uri(url).header("Authorization", authorization)
				.header("Content-Type", "application/json").body(body).retrieve().toBodilessEntity().getStatusCode().value();
		} catch (HttpClientErrorException e) {
			status = e.getStatusCode().value();
		}`
)

// TestApacheAndSpringOptions shows the two traps that the guide describes, and that its code ends them.
func TestApacheAndSpringOptions(t *testing.T) {
	testcluster.Nightly(t)
	testcluster.Need(t, "curl", "java", "javac")
	if _, err := os.Stat(javaLibraries); err != nil {
		testcluster.Missing(t, "the HTTP clients of Java are not installed: mvn -f java dependency:copy-dependencies")
	}
	t.Parallel()
	guide := mdtest.Read(t, httpGuide).Section("Configure Apache HttpClient and Spring")
	apache := guide.CodeWith("java", "HttpClients")
	spring := guide.CodeWith("java", "RestClient")
	lax := `var http = HttpClients.custom().setRedirectStrategy(new LaxRedirectStrategy()).build();`

	for name, c := range map[string]struct{ code, want string }{
		"Apache by default":      {`var http = HttpClients.createDefault();` + sendWithApache, "307"},
		"Apache, lax":            {lax + sendWithApache, "307"},
		"Apache as in the guide": {apache + sendWithApache, "200"},
		"Spring by default":      {`var rest = RestClient.create();` + sendWithSpring, "307"},
		"Spring as in the guide": {apache + spring + sendWithSpring, "200"},
	} {
		t.Run("a save at a follower/"+name, func(t *testing.T) {
			got := callWithJava(t, readerAtFollower(t, &cluster), c.code, `PUT '{"scope":"orders","key":"1","body":"paid"}'`)
			assert.Equal(t, "the outcome", got, c.want)
		})
	}

	for name, c := range map[string]struct{ code, want string }{
		"Apache by default":      {`var http = HttpClients.createDefault();` + sendWithApache, "sleeps"},
		"Apache as in the guide": {apache + sendWithApache, "429"},
		"Spring by default":      {`var rest = RestClient.create();` + sendWithSpring, "sleeps"},
		"Spring as in the guide": {apache + spring + sendWithSpring, "429"},
	} {
		t.Run("a used-up quota/"+name, func(t *testing.T) {
			got := callWithJava(t, readerWithoutQuota(t), c.code, `POST '{"scope":"orders","key":"2"}'`)
			assert.Equal(t, "the outcome", got, c.want)
		})
	}
}

// callWithJava runs javaCaller with the given statements and arguments.
func callWithJava(t *testing.T, r *reader, statements, arguments string) string {
	t.Helper()
	source := strings.Replace(javaCaller, "SEND", statements, 1)
	assert.Must(t, os.WriteFile(filepath.Join(r.dir, "Caller.java"), []byte(source), 0o600))
	quietJava(r)
	r.env = append(r.env, "CLASSPATH="+assert.MustGet(filepath.Abs(javaLibraries))+"/*")
	return r.run(t, "java -XX:TieredStopAtLevel=1 Caller.java "+arguments)
}

// readerWithoutQuota returns a reader who knows the leader, and the API key of a tenant that has used up its monthly claims.
func readerWithoutQuota(t *testing.T) *reader {
	t.Helper()
	_, _, apiKey, err := cluster.NewTenant(t.Context(), types.NewTenant{MonthlyClaims: 1})
	assert.Must(t, err)
	leader, _, err := cluster.Leader()
	assert.Must(t, err)
	server := strings.Split(cluster.Servers, ",")[leader]
	r := &reader{dir: t.TempDir(), env: append(os.Environ(), "no_proxy=127.0.0.1", "SYLLECTA_SERVER="+server, "SYLLECTA_API_KEY="+apiKey)}
	claim := r.run(t, `curl -sS -L "$SYLLECTA_SERVER/v1/record" -H "Authorization: Bearer $SYLLECTA_API_KEY" -d '{"scope":"orders","key":"1"}'`)
	assert.Contains(t, "the only claim of the month", claim, `"locked":true`)
	return r
}
