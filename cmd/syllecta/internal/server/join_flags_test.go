package server

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/assert"
)

// joinFlagsOf returns the flags, except the addresses, of a node with these variables.
func joinFlagsOf(t *testing.T, variables ...string) string {
	t.Helper()
	s, err := settings.Load(new(pflag.FlagSet), append(variables, "SYLLECTA_DATA_DIR=data"), "")
	assert.Must(t, err)
	const addresses = 3
	return strings.Join(joinFlags(&s)[addresses:], " ")
}

func TestJoinFlags(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ variable, want string }{
		"no secrets":            {"SYLLECTA_BOOTSTRAP=true", ""},
		"a path stays private":  {"SYLLECTA_KEK_FILE=/home/ann/keys", "--kek-file /etc/syllecta/kek"},
		"a setting may differ":  {"SYLLECTA_BACKUP_KEEP=3", ""},
		"a setting must match":  {"SYLLECTA_RAFT_MULTIPLIER=2", "--raft-multiplier 2"},
		"a value needs quoting": {"SYLLECTA_PUBLIC_URL=https://[fd00::1]", "--public-url 'https://[fd00::1]'"},
		"a password stays private": {
			"SYLLECTA_CALLBACK_PROXY=http://ann:secret@proxy:3128", `--callback-proxy "${CALLBACK_PROXY:?set it to the proxy URL, without a password}"`,
		},
	} {
		t.Run(name, func(t *testing.T) { assert.Equal(t, "flags", joinFlagsOf(t, c.variable), c.want) })
	}
}

// TestJoinFlagsBehindALocalProxy checks that the new node keeps HTTP on loopback, where it needs no certificate.
func TestJoinFlagsBehindALocalProxy(t *testing.T) {
	t.Parallel()
	s, err := settings.Load(new(pflag.FlagSet), []string{"SYLLECTA_DATA_DIR=data", "SYLLECTA_HTTP_ADVERTISE=https://node1.example"}, "")
	assert.Must(t, err)
	flags := strings.Join(joinFlags(&s), " ")
	assert.Contains(t, "flags", flags, `--http-advertise "${URL:?`)
	assert.Lacks(t, "flags", flags, "--http-addr")
}
