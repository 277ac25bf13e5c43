package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// TestManifestsAreInStep compares the manifests with the settings, and with the Secret of `tls init`. test/containers runs them.
func TestManifestsAreInStep(t *testing.T) {
	t.Parallel()
	manifests, _, _ := program.Run(t, nil, "generate", "kubernetes", "--image=shop/syllecta:1")
	if !strings.Contains(manifests, `image: "shop/syllecta:1"`) {
		t.Fatalf("the image is missing in\n%s", manifests)
	}
	dir := t.TempDir()
	secret, errText, code := program.Run(t, nil, "tls", "init", "--kubernetes", "--dir", dir)
	if code != cli.ExitOK || strings.Contains(secret, "ca.key") {
		t.Fatalf("exit code %d, %q, or the Secret has the key of the CA", code, errText)
	}
	if again, _, _ := program.Run(t, nil, "tls", "init", "--kubernetes", "--dir", dir); again != secret {
		t.Error("a second run printed another Secret")
	}
	for pod, ip := range map[string]string{"syllecta-0": "10.0.0.1", "syllecta-1": "10.0.0.2", "syllecta-2": "fd00::3"} {
		var environ []string
		for _, m := range regexp.MustCompile(`name: (SYLLECTA_\w+), value: "?([^"}]+)`).FindAllStringSubmatch(manifests, -1) {
			value := strings.NewReplacer("$(POD_NAME)", pod, "$(POD_IP)", ip).Replace(m[2])
			if file, ok := strings.CutPrefix(value, "/etc/syllecta/"); ok && !strings.Contains(secret, "\n  "+file+": ") {
				t.Errorf("the Secret lacks %s", file)
			}
			if m[1] != "SYLLECTA_SERVER" && m[1] != "SYLLECTA_CA_FILE" {
				environ = append(environ, m[1]+"="+value)
			}
		}
		node, err := settings.Load(serverCommand(t).Flags(), environ, "")
		if err != nil || len(node.Changed) != len(environ) {
			t.Fatalf("%q sets %v: %v", environ, node.Changed, err)
		}
		advertised := strings.TrimSuffix(strings.TrimPrefix(node.Cluster.HTTPURL, "https://"), ":4000")
		for _, name := range []string{advertised, "syllecta-api", "localhost"} {
			if err := clitest.ReadCert(t, dir, pod+"-http.pem").VerifyHostname(name); err != nil {
				t.Error(err)
			}
		}
	}
}
