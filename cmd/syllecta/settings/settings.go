// Package settings has the settings of a node: `syllecta server` takes them from flags, the environment and a file.
//
// The table is the one place that knows them. Flags, environment names, keys of the file, help and the check of each value are
// all made from its rows.
package settings

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/spelling"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

// Node has the checked settings of a node, with defaults filled in. Cluster and API have those that configure these packages.
type Node struct {
	Cluster cluster.Config
	API     api.Config

	HTTPAddr                  string
	RedisAddr                 string // of the lock listener; "" if it is off
	HTTPCertFile, HTTPKeyFile string // both or none
	AdminTokenFile            string
	OperatorTokenFile         string
	SecretsDir                string
	KEKFile                   string
	KeepLoopbackAnswers       bool
	CallbackAllowCIDR         []netip.Prefix
	CallbackPorts             []uint16
	CallbackProxy             *url.URL // nil is none; it may have a password
	CallbackProxyPasswordFile string
	CallbackProxyResolves     bool
	AllowPublicPlaintext      bool
	Bootstrap                 bool // BootstrapExpect is then 1

	BackupURL            string // "" is no bucket
	BackupRecipients     []string
	BackupRecipientsFile string
	S3                   bucket.Options

	MemoryLimit int64 // bytes; 0 leaves it to the environment
	LogLevel    string
	LogFormat   string

	// Changed are the settings that differ from their defaults, as they were understood.
	Changed []slog.Attr
	// Unknown are the variables of the environment that look like settings and are none, each with the nearest name.
	Unknown map[string]string
	// Overridden are the keys of the file whose values do not apply, each with the flag, variable or file that wins.
	Overridden map[string]string

	hostName string // see machine.fillIn
}

// flagValue is a setting on the command line. It stays text until all sources have been read.
type flagValue struct {
	setting setting
	value   string
}

func (f *flagValue) String() string   { return f.value }
func (f *flagValue) Type() string     { return f.setting.unit }
func (f *flagValue) IsBoolFlag() bool { return f.setting.boolean }

// ReadsAllSpellings tells the command line to pass the value on as it was typed.
func (*flagValue) ReadsAllSpellings() {}

func (f *flagValue) Set(value string) error {
	if f.setting.list && f.value != "" {
		value = f.value + "," + value
	}
	f.value = value
	return nil
}

// IsFlag reports whether a flag is one that AddFlags has added.
func IsFlag(f *pflag.Flag) bool {
	_, is := f.Value.(*flagValue)
	return is
}

// AddFlags adds a flag for each setting, or only for the named ones if names are given.
func AddFlags(cmd *cobra.Command, names ...string) {
	subject := ""
	for _, s := range table {
		if len(names) > 0 && !slices.Contains(names, s.name) {
			continue
		}
		flag := cmd.Flags().VarPF(&flagValue{setting: s}, s.name, "", s.help())
		if subject = cmp.Or(subjects[s.name], subject); len(names) == 0 { // a few flags need no headings
			flag.Annotations = map[string][]string{"subject": {subject}}
		}
		if s.boolean {
			flag.NoOptDefVal = "true"
		}
		if len(s.choices) > 0 {
			// It fails only for a flag that does not exist or was registered twice, which a test would show.
			_ = cmd.RegisterFlagCompletionFunc(s.name, cobra.FixedCompletions(s.choices, cobra.ShellCompDirectiveNoFileComp))
		}
	}
}

// CommandLine writes settings, by their names, as flags. It leaves out those that have their default.
func CommandLine(values map[string]string) string {
	var flags []string
	for _, s := range table { // for its order
		if value, ok := values[s.name]; ok && value != s.def {
			flags = append(flags, "--"+s.name+" "+value)
		}
	}
	return strings.Join(flags, " ")
}

// given is the value of a setting, with the setting's name as its source spells it.
type given struct {
	value, name string
	inFile      bool
}

// Load reads all sources and checks every value. A flag wins over the environment, the environment over the file, the file over
// the default. An error names the setting as it was spelled.
func Load(flags *pflag.FlagSet, environ []string, configFile string) (Node, error) {
	return thisMachine.load(flags, environ, configFile)
}

func (m machine) load(flags *pflag.FlagSet, environ []string, configFile string) (Node, error) {
	values := map[string]given{} // by the setting's key
	if configFile != "" {
		inFile, err := readFile(configFile)
		if err != nil {
			return Node{}, fmt.Errorf("cannot read the configuration file %s: %w", configFile, err)
		}
		if err := refuseUnknown(slices.Sorted(maps.Keys(inFile)), configFile); err != nil {
			return Node{}, err
		}
		for _, s := range table {
			if value, ok := inFile[s.key()]; ok {
				values[s.key()] = given{valueText(value, s.list), s.key() + " in " + configFile, true}
			}
		}
	}
	ofFile := maps.Clone(values)
	variables := variablesOf(environ)
	for _, s := range table {
		for _, name := range []string{s.alias, s.env()} {
			if value, ok := variables[name]; ok {
				values[s.key()] = given{value: value, name: name}
			}
		}
		if flag := flags.Lookup(s.name); flag != nil && flag.Changed {
			values[s.key()] = given{value: flag.Value.String(), name: "--" + s.name}
		}
	}
	var host string
	if variables[serviceVariable] != "" {
		var err error
		if host, err = m.fillIn(values); err != nil {
			return Node{}, err
		}
	}
	n, err := checked(values)
	n.Unknown, n.Overridden, n.hostName = unknownVariables(environ), overridden(ofFile, values), host
	if err != nil { // a misspelt name may be the reason, and there will be no log to say so
		for _, name := range slices.Sorted(maps.Keys(n.Unknown)) {
			err = fmt.Errorf("%w; %s is unknown, did you mean %s?", err, name, n.Unknown[name])
		}
	}
	return n, err
}

// overridden returns the keys of the file that have another value in the end, each with the source of that value.
func overridden(ofFile, values map[string]given) map[string]string {
	winners := map[string]string{}
	for key, lost := range ofFile {
		if values[key].value != lost.value {
			winners[key] = values[key].name
		}
	}
	if len(winners) == 0 {
		return nil
	}
	return winners
}

// otherVariables are those of the unit and the other verbs, and those that Kubernetes makes for a Service whose name begins with syllecta.
var otherVariables = regexp.MustCompile(`^SYLLECTA_(SERVER|API_KEY|ADMIN_TOKEN|CA_FILE|IDENTITY_FILE|FENCE|SYSTEMD)$|_SERVICE_(HOST|PORT)|_PORT_\d`)

func unknownVariables(environ []string) (nearest map[string]string) {
	var known []string
	for _, s := range table {
		known = append(known, s.env())
	}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		ofService := strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
		if !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) || otherVariables.MatchString(name) || ofService {
			continue
		}
		if nearest == nil {
			nearest = map[string]string{}
		}
		nearest[name], _ = spelling.Nearest(name, known)
	}
	return nearest
}

// variablesOf returns the variables of an environment by their names. None has the name "", which stands for no alias.
func variablesOf(environ []string) map[string]string {
	variables := map[string]string{}
	for _, variable := range environ {
		if name, value, ok := strings.Cut(variable, "="); ok && name != "" {
			variables[name] = value
		}
	}
	return variables
}

// checked parses the merged values, and fills in the defaults.
func checked(values map[string]given) (Node, error) {
	var n Node
	spell := func(s setting) string { return cmp.Or(values[s.key()].name, "--"+s.name) }
	for _, s := range n.table() {
		value := s.def
		if v, ok := values[s.key()]; ok {
			value = v.value
		}
		plain, err := s.plain(value)
		if err != nil {
			return Node{}, fmt.Errorf("%s: %.200q is not allowed: %w; it must be %s", spell(s), s.show(value), err, s.allowed)
		}
		if !s.set(plain) {
			return Node{}, fmt.Errorf("%s: %.200q is not allowed; it must be %s", spell(s), s.show(value), s.allowed)
		}
		if plain != s.def {
			n.Changed = append(n.Changed, slog.String(s.key(), s.show(plain)))
		}
	}
	if _, ok := values["default_ttl_seconds"]; !ok {
		n.API.DefaultTTL = min(n.API.DefaultTTL, n.API.MaxRecordTTL) // a maximum below the default TTL lowers that, too
	}
	if _, ok := values["followers"]; !ok && n.API.PublicURL != nil {
		n.API.Followers = api.FollowersForward // behind a proxy, a redirect leads to an address that clients cannot reach
		n.API.RedirectIfUnreachable = true
	}
	n.Cluster.Settings = n.equalSettings()
	return n, n.reconcile(spell)
}

// reconcile fills in defaults that depend on other settings, and checks the settings against each other.
func (n *Node) reconcile(spell func(setting) string) error {
	if n.API.FailedAuthPerSecond == 0 {
		n.API.FailedAuthPerSecond = api.NoLimit // where 0 is the default
	}
	named := func(name string) string {
		row, _ := settingNamed(name)
		return spell(row)
	}
	if n.Cluster.DataDir == "" {
		return fmt.Errorf("%s is required: the directory where this node keeps its state", named("data-dir"))
	}
	if n.API.DefaultTTL > n.API.MaxRecordTTL {
		return fmt.Errorf("%s: %d is not allowed; it must not exceed %s, which is %d", named("default-ttl-seconds"),
			int64(n.API.DefaultTTL.Seconds()), named("max-record-ttl-seconds"), int64(n.API.MaxRecordTTL.Seconds()))
	}
	for _, step := range []func(func(string) string) error{
		n.reconcileFiles, n.reconcileHTTP, n.reconcileNodeAddresses, n.refusePublicPlaintext, n.reconcileForming, n.reconcileProxy,
	} {
		if err := step(named); err != nil {
			return err
		}
	}
	return nil
}

// reconcileFiles refuses a certificate without its key, and the like.
func (n *Node) reconcileFiles(named func(string) string) error {
	for _, group := range [][]struct{ name, value string }{
		{{"node-ca-file", n.Cluster.NodeCAFile}, {"node-cert-file", n.Cluster.NodeCertFile}, {"node-key-file", n.Cluster.NodeKeyFile}},
		{{"http-cert-file", n.HTTPCertFile}, {"http-key-file", n.HTTPKeyFile}},
	} {
		given, missing := "", ""
		for _, file := range group {
			if file.value == "" {
				missing = file.name
			} else {
				given = file.name
			}
		}
		if given != "" && missing != "" {
			return fmt.Errorf("%s: also needs --%s", named(given), missing)
		}
	}
	return nil
}

// reconcileHTTP fills in the URL of the API, and checks that others can connect to it.
func (n *Node) reconcileHTTP(named func(string) string) error {
	scheme := "http://"
	if n.HTTPCertFile != "" {
		scheme = "https://"
	}
	switch {
	case n.Cluster.HTTPURL == "" && isWildcard(n.HTTPAddr):
		return wildcardError(named("http-addr"), n.HTTPAddr, "http-advertise")
	case n.Cluster.HTTPURL == "":
		n.Cluster.HTTPURL = scheme + n.HTTPAddr
	case isHostPort(n.Cluster.HTTPURL):
		n.Cluster.HTTPURL = scheme + n.Cluster.HTTPURL
	case n.HTTPCertFile != "" && !strings.HasPrefix(n.Cluster.HTTPURL, scheme):
		return fmt.Errorf("%s: %q is refused because the API speaks TLS (%s); name it with https://",
			named("http-advertise"), n.Cluster.HTTPURL, named("http-cert-file"))
	}
	return nil
}

// reconcileNodeAddresses checks that other nodes can connect to the advertised addresses.
func (n *Node) reconcileNodeAddresses(named func(string) string) error {
	for _, wire := range []struct{ name, listen, advertise string }{
		{"raft", n.Cluster.RaftAddr, n.Cluster.RaftAdvertise},
		{"gossip", n.Cluster.GossipAddr, n.Cluster.GossipAdvertise},
	} {
		if wire.listen == "" {
			continue
		}
		if wire.advertise != "" && isWildcard(wire.advertise) {
			return fmt.Errorf("%s: %q stands for every address, so that others cannot connect to it; name one address",
				named(wire.name+"-advertise"), wire.advertise)
		}
		if wire.advertise == "" && isWildcard(wire.listen) {
			return wildcardError(named(wire.name+"-addr"), wire.listen, wire.name+"-advertise")
		}
	}
	return nil
}

func wildcardError(at, value, advertise string) error {
	return fmt.Errorf("%s: %q stands for every address, so that others cannot connect to it; name one with --%s",
		at, value, advertise)
}

// refusePublicPlaintext refuses to listen outside loopback without encryption, unless a setting allows it.
func (n *Node) refusePublicPlaintext(named func(string) string) error {
	if n.AllowPublicPlaintext {
		return nil
	}
	for _, wire := range []struct{ name, listen, protection, danger, missing string }{
		{"http", n.HTTPAddr, n.HTTPCertFile, "others on the network could read keys and records", "http-cert-file"},
		{"redis", n.RedisAddr, n.HTTPCertFile, "others on the network could read API keys and locks", "http-cert-file"},
		{"raft", n.Cluster.RaftAddr, n.Cluster.NodeCertFile, "anybody who reaches the port could change the data", "node-cert-file"},
		{"gossip", n.Cluster.GossipAddr, n.Cluster.GossipKeyFile, "anybody who reaches the port could mislead nodes", "gossip-key-file"},
	} {
		if wire.listen == "" || wire.protection != "" || isLoopback(wire.listen) {
			continue
		}
		return fmt.Errorf("%s: %q is refused because without --%s %s is plain text, and %s; "+
			"give that file (see syllecta tls init), or accept the risk with --allow-public-plaintext",
			named(wire.name+"-addr"), wire.listen, wire.missing, wire.name, wire.danger)
	}
	return nil
}

// reconcileForming refuses combinations that could create several clusters instead of one.
func (n *Node) reconcileForming(named func(string) string) error {
	if n.Bootstrap && n.Cluster.BootstrapExpect != 0 {
		return fmt.Errorf("%s: create a cluster either with one node (%s) or with several (%s)",
			named("bootstrap"), named("bootstrap"), named("bootstrap-expect"))
	}
	forming := "bootstrap-expect"
	if n.Bootstrap {
		forming, n.Cluster.BootstrapExpect = "bootstrap", 1
	}
	switch {
	case n.Cluster.GossipAddr == "" && (n.Cluster.BootstrapExpect != 1 || len(n.Cluster.Join) > 0):
		return fmt.Errorf("%s: a node without gossip is a cluster of its own; it needs %s and no %s",
			named("gossip-addr"), named("bootstrap"), named("join"))
	case n.Cluster.BootstrapExpect == 1 && len(n.Cluster.Join) > 0:
		return fmt.Errorf("%s: a node that creates a cluster of 1 (%s) cannot join another; leave out one of the two, or "+
			"set --bootstrap-expect to the number of nodes that create the cluster together", named("join"), named(forming))
	case n.Cluster.NonVoter && n.Cluster.BootstrapExpect > 0:
		return fmt.Errorf("%s: the nodes that create a cluster are voters; leave out this or %s",
			named("non-voter"), named(forming))
	}
	return nil
}
