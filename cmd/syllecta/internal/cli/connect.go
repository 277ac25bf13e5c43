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
var ErrNoAdminToken = errors.New("no admin token: specify --admin-token-file, or set SYLLECTA_ADMIN_TOKEN_FILE")

// AdminFlags are the flags that are shared by all verbs (subcommands) that call the admin API.
type AdminFlags struct {
	// Term is where the verbs read and write.
	Term *Terminal

	servers    []string
	tokenFile  string
	caFile     string
	tenant     string // the slug that --tenant names, in command groups that have that flag
	apiKeyFile string // the value of --api-key-file, in the same groups

	// ordered is the result of readyFirst, or nil before its first call.
	ordered []string

	// keyForTenant is set if the verb uses the API key in place of the admin token, because --tenant is missing.
	keyForTenant bool

	// takesOperator is set if the running verb accepts the operator token. operatorFile is the value of
	// --operator-token-file.
	takesOperator bool
	operatorFile  string

	// The field `things` says what the command group manages, such as "plans". The field `list` is the command that lists
	// those things. WithHint uses both.
	things, list string
}

// NewAdminFlags returns flags that are not yet part of a command. AddTo or AddServers adds them to one.
func NewAdminFlags(t *Terminal) *AdminFlags { return &AdminFlags{Term: t} }

// AddTo adds the flags to a verb, or to a group of verbs.
func (f *AdminFlags) AddTo(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	f.AddServers(flags)
	flags.StringVar(&f.tokenFile, "admin-token-file", "",
		"`file` containing the admin token [SYLLECTA_ADMIN_TOKEN_FILE, or the token itself in SYLLECTA_ADMIN_TOKEN]")
	f.Term.AddJSON(flags)
}

// AddOperator makes a verb accept the operator token. It is meant for verbs that only read the state of the cluster.
func (f *AdminFlags) AddOperator(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.operatorFile, "operator-token-file", "",
		"`file` containing the read-only operator token, to use instead of the admin token [SYLLECTA_OPERATOR_TOKEN_FILE]")
	// The verbs of a group share f, so the field is set only when this verb runs.
	cmd.PreRun = func(*cobra.Command, []string) { f.takesOperator = true }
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
		"`url` or host:port of any node, or a comma-separated list of nodes (default this machine's node, or "+DefaultServer+") [SYLLECTA_SERVER]")
	flags.StringVar(&f.caFile, "ca-file", "",
		"PEM `file` containing the only CAs to trust when verifying a node's certificate (default the system's CAs) [SYLLECTA_CA_FILE]")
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
func (f *AdminFlags) connect(credential client.Option) (*client.Client, error) {
	return f.ConnectTo(f.readyFirst(credential), credential)
}

// ConnectTo returns a client for these servers, instead of those that the flags name.
func (f *AdminFlags) ConnectTo(urls []string, options ...client.Option) (*client.Client, error) {
	options = append(options, client.WithServers(urls...), client.WithFailFast(), client.WithIgnoredNames(f.Term.warnOfIgnored))
	if file := f.CAFile(); file != "" {
		options = append(options, client.WithCAFile(file))
	}
	c, err := client.New(options...)
	if err != nil {
		return nil, UsageErrorf("%w", err)
	}
	return c, nil
}

// CAFile returns the path of the file with the trusted CAs, or "". The path comes from --ca-file, from the environment, or
// from the settings of the node on this machine.
func (f *AdminFlags) CAFile() string {
	local, _ := f.local() // Token reports the error
	return cmp.Or(f.caFile, f.Term.Env("SYLLECTA_CA_FILE"), local.CAFile)
}

// Addresses returns the URLs of the servers. An address of the form host:port gets the scheme https if the user names a CA,
// so that no secret travels in plain text by mistake.
func (f *AdminFlags) Addresses() []string {
	local, _ := f.local() // Token reports the error
	servers := cmp.Or(strings.Join(f.servers, ","), f.Term.Variable("SYLLECTA_SERVER"), local.URL, DefaultServer)
	urls := strings.Split(servers, ",")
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

// Token returns the admin token, or the operator token for a verb that accepts it. It uses the first of these that is set:
// --operator-token-file, --admin-token-file, SYLLECTA_ADMIN_TOKEN, SYLLECTA_ADMIN_TOKEN_FILE, SYLLECTA_OPERATOR_TOKEN_FILE,
// and the settings of this machine's node.
//
// No flag takes the token itself, because other users can see a command line.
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
			return "", Fail(ExitNotAuthorised,
				fmt.Errorf("%w; the operator token works only with doctor and cluster status", ErrNoAdminToken))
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

// quotesNote returns a note if the token has quotes around it, and otherwise "". The note is shown if the cluster refuses
// the token. The command does not remove the quotes, because the token file of the nodes may have them too, and they are
// then part of the token.
func quotesNote(token string) string {
	if _, err := input.Secret(token); err != nil {
		return ": " + err.Error()
	}
	return ""
}

// withTokenOrigin replaces the error about an unknown admin token with one that says where the token came from. It
// returns other errors unchanged.
func (t *Terminal) withTokenOrigin(err error) error {
	if t.tokenFrom == "" || !isUnknownAdminToken(err) {
		return err
	}
	if strings.Contains(t.tokenFrom, "--operator-token-file") || strings.Contains(t.tokenFrom, "SYLLECTA_OPERATOR_TOKEN_FILE") {
		return errors.New("the cluster does not know the operator token in " + t.tokenFrom)
	}
	return errors.New("the cluster does not know the admin token in " + t.tokenFrom)
}

// isUnknownAdminToken checks the message as well as the code. A wrong API key has the same code, and so does a request from which a
// proxy has removed the token.
func isUnknownAdminToken(err error) bool {
	return client.CodeOf(err) == "invalid_api_key" && strings.Contains(err.Error(), "does not know this admin token")
}

// Request is the function that does the work of a verb that calls the API.
type Request func(ctx context.Context, c *client.Client, args []string) error

// AsAdmin returns a RunE that calls the function `do` with a client that has the admin token.
func (f *AdminFlags) AsAdmin(do Request) RunE { return WithClient(f.AdminClient, do) }

// WithClient returns a RunE that gets a client from the function `connect`, and passes it to the function `do`.
func WithClient(connect func() (*client.Client, error), do Request) RunE {
	return Verb(func(cmd *cobra.Command, args []string) error {
		c, err := connect()
		if err != nil {
			return err
		}
		return do(cmd.Context(), c, args)
	})
}

// Print prints the response to a request. With --json it prints JSON, and otherwise it calls the function `text`. If the
// request has failed, Print returns err with a hint at the next step.
func (f *AdminFlags) Print(response any, err error, text func() error) error {
	if err != nil {
		return f.WithHint(err)
	}
	return f.Term.Print(response, text)
}

// PatientClient returns a client with an API key. Unlike the clients of the other verbs, it waits for unavailable servers to
// come back, so that the result of finished work can still be saved.
func (f *AdminFlags) PatientClient(apiKeyFile string) (_ *client.Client, err error) {
	key := f.Term.Variable("SYLLECTA_API_KEY")
	if apiKeyFile != "" {
		if key, err = ReadAPIKey(apiKeyFile); err != nil {
			return nil, err
		}
	}
	credential := client.WithAPIKey(key)
	return client.New(credential, client.WithServers(f.readyFirst(credential)...), client.WithCAFile(f.CAFile()),
		client.WithIgnoredNames(f.Term.warnOfIgnored))
}
