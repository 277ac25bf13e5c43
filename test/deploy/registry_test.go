//go:build release

package deploy

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	registryUser  = "releaser"
	registryToken = "token-of-the-workflow"
	// registryAccounts has the bcrypt hash of registryToken.
	registryAccounts = registryUser + ":$2y$05$abcdefghijklmnopqrstuuobN7C.BUpCD1E6Ml1Yk0ZjK15ydNciS\n"
)

// registry is a container registry on loopback. Like GitHub's, it needs TLS and a token, and refuses names with capitals.
type registry struct{ address, certificate string }

func startRegistry(t *testing.T) registry {
	t.Helper()
	dir := t.TempDir()
	r := registry{address: testcluster.FreeAddress(t), certificate: dir + "/certificate.pem"}
	run(t, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1",
		"-keyout", dir+"/key.pem", "-out", r.certificate)
	assert.Must(t, os.WriteFile(dir+"/accounts", []byte(registryAccounts), 0o600))
	settings := fmt.Sprintf(`version: 0.1
storage: {filesystem: {rootdirectory: %q}}
http: {addr: %q, tls: {certificate: %q, key: %q}}
auth: {htpasswd: {realm: test, path: %q}}
`, dir+"/images", r.address, r.certificate, dir+"/key.pem", dir+"/accounts")
	assert.Must(t, os.WriteFile(dir+"/settings.yml", []byte(settings), 0o600))
	start(t, exec.Command("docker-registry", "serve", dir+"/settings.yml"))
	assert.Must(t, testcluster.Poll(func() error {
		conn, err := net.Dial("tcp", r.address)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	return r
}

// workflowStep returns the commands of a step in the job publish of the workflow for releases.
func workflowStep(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../.github/workflows/release.yml")
	assert.Must(t, err)
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Name, Run string } }
	}
	assert.Must(t, yaml.Unmarshal(text, &workflow))
	for _, step := range workflow.Jobs["publish"].Steps {
		if step.Name == name {
			return step.Run
		}
	}
	t.Fatalf("the workflow has no step %q", name)
	return ""
}

// push returns the workflow's step that pushes the image, with the variables that GitHub would set.
func (r registry) push(t *testing.T, dist, token string) *exec.Cmd {
	cmd := exec.Command("bash", "-ec", workflowStep(t, "Push the image"))
	cmd.Dir = dist
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+r.certificate, "REGISTRY="+r.address, "REGISTRY_TOKEN="+token,
		"GITHUB_ACTOR="+registryUser, "GITHUB_REPOSITORY=Some-Owner/Syllecta", "GITHUB_REF_NAME=v"+version, "RUNNER_TEMP="+t.TempDir())
	return cmd
}

// checkPush runs the workflow's step twice, as a repeated job does, and pulls the image for each architecture by its one name.
func checkPush(t *testing.T, dist string) {
	r := startRegistry(t)
	if out, err := r.push(t, dist, "wrong").CombinedOutput(); err == nil {
		t.Fatalf("the step succeeded with a wrong token:\n%s", out)
	}
	for range 2 {
		output(t, r.push(t, dist, registryToken))
	}

	name := r.address + "/some-owner/syllecta:" + version
	for _, arch := range []string{"amd64", "arm64"} {
		dir := t.TempDir()
		buildah := func(args ...string) string {
			store := []string{"SSL_CERT_FILE=" + r.certificate, "buildah", "--root", dir + "/images", "--runroot", dir + "/run", "--storage-driver", "vfs"}
			return run(t, "env", append(store, args...)...)
		}
		id := strings.TrimSpace(buildah("pull", "--quiet", "--creds", registryUser+":"+registryToken, "--arch", arch, name))
		buildah("push", "--quiet", id, "docker-archive:"+dir+"/image.tar")
		pulled := unpackImage(t, dir+"/image.tar")
		if pulled.Architecture != arch {
			t.Errorf("a pull for %s got an image for %s", arch, pulled.Architecture)
		}
		if len(pulled.Config.Healthcheck.Test) == 0 {
			t.Errorf("the image for %s has lost its HEALTHCHECK", arch)
		}
		run(t, "cmp", filepath.Join(dist, "image", arch, "usr/bin/syllecta"), pulled.root+"/usr/bin/syllecta")
	}
}
