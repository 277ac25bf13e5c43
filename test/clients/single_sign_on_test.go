package clients

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	signOnExample = "../../docs/examples/single-sign-on"
	signOnSecret  = "only-for-this-test-0123456789abcdef"
	signOnClient  = "backoffice"
	signOnUser    = "anna@example.com"
)

// TestSingleSignOnBehindProxy runs the example behind the real oauth2-proxy, with the settings of its README. A user signs in three
// times, and twice sends a colleague's name. Each link must have the user's own name.
func TestSingleSignOnBehindProxy(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	testcluster.Need(t, "oauth2-proxy")
	service := filepath.Join(t.TempDir(), "single-sign-on")
	if out, err := exec.Command("go", "-C", signOnExample, "build", "-o", service, ".").CombinedOutput(); err != nil {
		t.Fatalf("building the example: %v\n%s", err, out)
	}
	blocks := mdtest.Read(t, "docs/examples/single-sign-on/README.md").Blocks("toml")
	if len(blocks) != 2 {
		t.Fatalf("the README has %d blocks of settings, want 2", len(blocks))
	}
	common := blocks[0].Code
	forAzure := blocks[1].Code
	forged := "Basic " + base64.StdEncoding.EncodeToString([]byte("boss@example.com:guessed"))

	for _, tt := range []struct {
		provider, settings string
		flags              []string
	}{
		{"oidc", common, nil},
		{"azure", common + forAzure, []string{"--user-from-basic-auth"}},
	} {
		t.Run(tt.provider, func(t *testing.T) {
			tn := newTenant(t)
			key, err := cluster.Admin.ForTenant(tn.slug).CreateKey(t.Context(), types.NewKey{
				Scopes: []string{"admin:tenant", "records:read", "events:read", "usage:read", "webhooks:read"},
			})
			assert.Must(t, err)
			upstream := testcluster.FreeAddress(t)
			cmd := tn.command(t, append([]string{service, "--listen", upstream}, tt.flags...)...)
			cmd.Env = append(cmd.Env, "SYLLECTA_API_KEY="+key.Secret, "PROXY_SECRET="+signOnSecret)
			startListening(t, cmd, upstream)
			settings := strings.NewReplacer("127.0.0.1:8080", upstream, "the value of PROXY_SECRET", signOnSecret).Replace(tt.settings)
			proxy := startOAuth2Proxy(t, tt.provider, settings)

			signInAt(t, proxy, http.Header{})
			signInAt(t, proxy, http.Header{"X-Forwarded-Email": {"boss@example.com"}})
			signInAt(t, proxy, http.Header{"Authorization": {forged}, "X-Forwarded-User": {"boss@example.com"}})

			list, err := cluster.Admin.SignInLinks(t.Context(), types.SignInLinkQuery{Tenant: tn.slug})
			assert.Must(t, err)
			var names []string
			for _, link := range list.Links {
				names = append(names, link.Name)
			}
			if want := slices.Repeat([]string{signOnUser}, 3); !slices.Equal(names, want) {
				t.Errorf("names of the links = %q, want %q", names, want)
			}
		})
	}
}

// signInAt follows the redirects as a new browser does, until it is sent to a sign-in link. Then it redeems the link.
func signInAt(t *testing.T, proxy string, header http.Header) {
	t.Helper()
	browser := &http.Client{Jar: assert.MustGet(cookiejar.New(nil)), Timeout: patience}
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if next.Response.StatusCode == http.StatusSeeOther { // the proxy and the provider redirect with 302
			return http.ErrUseLastResponse
		}
		return nil
	}
	request := assert.MustGet(http.NewRequestWithContext(t.Context(), http.MethodGet, proxy, nil))
	request.Header = header
	response, err := browser.Do(request)
	assert.Must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusSeeOther {
		t.Fatalf("signing in with %v: status = %d, want 303: %s", header, response.StatusCode, assert.MustGet(io.ReadAll(response.Body)))
	}
	redeemed, err := browser.PostForm(response.Header.Get("Location"), nil)
	assert.Must(t, err)
	defer redeemed.Body.Close()
	if redeemed.StatusCode >= http.StatusBadRequest {
		t.Fatalf("redeeming the link: status = %d, want a redirect or a page", redeemed.StatusCode)
	}
}

// startOAuth2Proxy returns the proxy's URL. It overrides each URL of the provider, so that the proxy contacts only this machine.
func startOAuth2Proxy(t *testing.T, provider, settings string) string {
	issuer := startIdentityProvider(t)
	address := testcluster.FreeAddress(t)
	file := filepath.Join(t.TempDir(), "oauth2-proxy.cfg")
	assert.Must(t, os.WriteFile(file, []byte(settings), 0o600))
	startListening(t, exec.Command("oauth2-proxy", "--config="+file, "--http-address="+address, "--provider="+provider,
		"--client-id="+signOnClient, "--client-secret=secret", "--email-domain=example.com", "--skip-provider-button",
		"--cookie-secret="+strings.Repeat("c", 32), "--cookie-secure=false", "--redirect-url=http://"+address+"/oauth2/callback",
		"--skip-oidc-discovery", "--oidc-issuer-url="+issuer, "--oidc-jwks-url="+issuer+"/keys", "--login-url="+issuer+"/authorize",
		"--redeem-url="+issuer+"/token", "--profile-url="+issuer+"/me", "--validate-url="+issuer+"/me",
	), address)
	return "http://" + address
}

// startListening starts a server, and waits until it accepts connections. If the test fails, it shows the server's log.
func startListening(t *testing.T, cmd *exec.Cmd, address string) {
	log := filepath.Join(t.TempDir(), "log")
	p, err := testcluster.StartProcess(cmd, log, nil)
	assert.Must(t, err)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", cmd.Path, printed(log))
		}
	})
	assert.Must(t, testcluster.Poll(func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

// startIdentityProvider starts an OpenID Connect provider that signs everybody in as signOnUser, and returns its URL.
func startIdentityProvider(t *testing.T) string {
	key := assert.MustGet(rsa.GenerateKey(rand.Reader, 2048))
	encode := base64.RawURLEncoding.EncodeToString
	respond := func(w http.ResponseWriter, body map[string]any) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(body)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		query := url.Values{"code": {"code"}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		expiry := time.Now().Add(time.Hour).Unix()
		claims := map[string]any{"iss": "http://" + r.Host, "aud": signOnClient, "sub": "10769150350", "email": signOnUser, "exp": expiry}
		signed := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(assert.MustGet(json.Marshal(claims)))
		digest := sha256.Sum256([]byte(signed))
		token := signed + "." + encode(assert.MustGet(rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])))
		respond(w, map[string]any{
			"token_type": "Bearer", "access_token": token, "id_token": token, "expires_in": 3600, "expires_on": fmt.Sprint(expiry),
		})
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, map[string]any{"keys": []map[string]string{{"kty": "RSA", "n": encode(key.N.Bytes()), "e": "AQAB"}}})
	})
	mux.HandleFunc("/me", func(w http.ResponseWriter, _ *http.Request) { respond(w, map[string]any{}) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}
