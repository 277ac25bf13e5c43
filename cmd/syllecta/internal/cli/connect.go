package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/input"
)

// DefaultServer is the address of a node with default settings.
const DefaultServer = "http://127.0.0.1:4000"

// ErrNoAdminToken means that neither a flag nor the environment has an admin token.
var ErrNoAdminToken = errors.New("no admin token: name its file with --admin-token-file or SYLLECTA_ADMIN_TOKEN_FILE")

// AdminFlags are the flags that all verbs of the admin API share.
type AdminFlags struct {
	// Term is where the verbs read and write.
	Term *Terminal

	servers   []string
	tokenFile string
	caFile    string
	tenant    string // the slug that --tenant names, in groups that have the flag

	// takesOperator is set for verbs that the operator token serves, and operatorFile is their flag.
	takesOperator bool
	operatorFile  string

	// things are what the group is about, and list is the command that lists them: both are for hints.
	things, list string
}

// NewAdminFlags returns flags that are not yet part of a command. AddTo or AddServers adds them to one.
func NewAdminFlags(t *Terminal) *AdminFlags { return &AdminFlags{Term: t} }

// AddTo gives a group of verbs the flags.
func (f *AdminFlags) AddTo(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	f.AddServers(flags)
	flags.StringVar(&f.tokenFile, "admin-token-file", "",
		"`file` with the admin token [SYLLECTA_ADMIN_TOKEN_FILE, or SYLLECTA_ADMIN_TOKEN with the token itself]")
	f.Term.AddJSON(flags)
}

// AddOperator lets a verb that only reads the state of the cluster take the operator token.
func (f *AdminFlags) AddOperator(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.operatorFile, "operator-token-file", "",
		"`file` with the read-only operator token, which is used instead of the admin token [SYLLECTA_OPERATOR_TOKEN_FILE]")
	cmd.PreRun = func(*cobra.Command, []string) { f.takesOperator = true } // the verbs of a group share f
}

// operatorToken reads the operator token from the file that a flag or variable names.
func (f *AdminFlags) operatorToken(file, namedBy string) (string, error) {
	file, err := input.Path(file)
	if err != nil {
		return "", UsageErrorf("operator token file: %w", err)
	}
	f.Term.tokenFrom = file + " (" + namedBy + ")"
	return ReadSecret("operator token", file)
}

// AddServers adds the flags that say where the cluster is.
func (f *AdminFlags) AddServers(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.servers, "server", nil,
		"`url` or host:port of any node, several separated by commas (default this machine's node, or "+DefaultServer+") [SYLLECTA_SERVER]")
	flags.StringVar(&f.caFile, "ca-file", "",
		"`file` with the CAs, in PEM, that alone may sign a node's certificate; by default the system's CAs [SYLLECTA_CA_FILE]")
}

// AdminClient returns a client with the admin token.
func (f *AdminFlags) AdminClient() (*client.Client, error) {
	token, err := f.Token()
	if err != nil {
		return nil, err
	}
	return f.connect(client.WithAdminToken(token))
}

// connect returns a client for the cluster that the flags and the environment name.
func (f *AdminFlags) connect(options ...client.Option) (*client.Client, error) {
	return f.ConnectTo(f.Addresses(), options...)
}

// ConnectTo returns a client for these servers, instead of those that the flags name.
func (f *AdminFlags) ConnectTo(urls []string, options ...client.Option) (*client.Client, error) {
	options = append(options, client.WithServers(urls...), client.WithFailFast())
	if file := f.CAFile(); file != "" {
		options = append(options, client.WithCAFile(file))
	}
	c, err := client.New(options...)
	if err != nil {
		return nil, UsageErrorf("%w", err)
	}
	return c, nil
}

// CAFile returns the file of CAs that the flag, the environment or this machine's node names, or "".
func (f *AdminFlags) CAFile() string {
	local, _ := f.local() // Token reports the error
	return cmp.Or(f.caFile, f.Term.Env("SYLLECTA_CA_FILE"), local.CAFile)
}

// Addresses returns the URLs of the servers. A host:port gets https if a CA is named, so that no secret travels in plain text by mistake.
func (f *AdminFlags) Addresses() []string {
	local, _ := f.local() // Token reports the error
	urls := strings.Split(cmp.Or(strings.Join(f.servers, ","), f.Term.Variable("SYLLECTA_SERVER"), local.URL, DefaultServer), ",")
	scheme := "http://"
	if cmp.Or(f.caFile, f.Term.Variable("SYLLECTA_CA_FILE")) != "" {
		scheme = "https://"
	}
	for i := range urls {
		urls[i] = strings.TrimSpace(urls[i])
		if _, _, err := net.SplitHostPort(urls[i]); err == nil && !strings.Contains(urls[i], "://") {
			urls[i] = scheme + urls[i]
		}
	}
	return urls
}

// Token finds the admin token. A token is never a flag: command lines can be seen by other users.
func (f *AdminFlags) Token() (string, error) {
	if f.operatorFile != "" {
		return f.operatorToken(f.operatorFile, "--operator-token-file")
	}
	if f.tokenFile == "" {
		if token := input.Trim(f.Term.Env("SYLLECTA_ADMIN_TOKEN")); input.Value(token) != "" {
			f.Term.tokenFrom = "SYLLECTA_ADMIN_TOKEN" + quotesNote(token)
			return token, nil
		}
	}
	file, err := input.Path(cmp.Or(f.tokenFile, f.Term.Env("SYLLECTA_ADMIN_TOKEN_FILE")))
	if err != nil {
		return "", UsageErrorf("admin token file: %w", err)
	}
	if operator := f.Term.Variable("SYLLECTA_OPERATOR_TOKEN_FILE"); file == "" && operator != "" {
		if !f.takesOperator {
			return "", Fail(ExitNotAuthorised, fmt.Errorf("%w; the operator token only serves doctor and cluster status", ErrNoAdminToken))
		}
		return f.operatorToken(operator, "SYLLECTA_OPERATOR_TOKEN_FILE")
	}
	f.Term.tokenFrom = file + " (SYLLECTA_ADMIN_TOKEN_FILE)"
	if f.tokenFile != "" {
		f.Term.tokenFrom = file + " (--admin-token-file)"
	}
	if file == "" {
		if file, err = f.localTokenFile(ErrNoAdminToken); err != nil {
			return "", err
		}
		f.Term.tokenFrom = file + " (the settings of this machine's node)"
	}
	token, err := ReadAdminToken(file)
	f.Term.tokenFrom += quotesNote(token)
	return token, err
}

// quotesNote explains why a token with quotes may be refused. They are sent, because the nodes' file may have them too.
func quotesNote(token string) string {
	if _, err := input.Secret(token); err != nil {
		return ": " + err.Error()
	}
	return ""
}

// namingToken says where an admin token came from that the cluster has refused. A wrong API key has the same code.
func (t *Terminal) namingToken(err error) error {
	if t.tokenFrom != "" && client.CodeOf(err) == "invalid_api_key" && strings.Contains(err.Error(), "does not know this admin token") {
		if strings.Contains(t.tokenFrom, "--operator-token-file") || strings.Contains(t.tokenFrom, "SYLLECTA_OPERATOR_TOKEN_FILE") {
			return errors.New("the cluster does not know the operator token in " + t.tokenFrom)
		}
		return errors.New("the cluster does not know the admin token in " + t.tokenFrom)
	}
	return err
}

// Request is the work of a verb that has a client.
type Request func(ctx context.Context, c *client.Client, args []string) error

// AsAdmin returns the work of a verb that needs the admin token.
func (f *AdminFlags) AsAdmin(do Request) RunE { return WithClient(f.AdminClient, do) }

// WithClient returns the work of a verb that gets its client from connect.
func WithClient(connect func() (*client.Client, error), do Request) RunE {
	return Verb(func(cmd *cobra.Command, args []string) error {
		c, err := connect()
		if err != nil {
			return err
		}
		return do(cmd.Context(), c, args)
	})
}

// Print prints the response to a request: as JSON with --json, and otherwise by text. To the request's error it adds the next step.
func (f *AdminFlags) Print(response any, err error, text func() error) error {
	if err != nil {
		return f.WithHint(err)
	}
	return f.Term.Print(response, text)
}

// PatientClient returns a client with an API key that waits for servers to come back, unlike those of the other verbs: a result must not get lost.
func (f *AdminFlags) PatientClient(apiKeyFile string) (_ *client.Client, err error) {
	key := f.Term.Variable("SYLLECTA_API_KEY")
	if apiKeyFile != "" {
		if key, err = ReadAPIKey(apiKeyFile); err != nil {
			return nil, err
		}
	}
	return client.New(client.WithAPIKey(key), client.WithServers(f.Addresses()...), client.WithCAFile(f.CAFile()))
}
