package deploycmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const maxPackageBytes = 256 << 20

// ClusterCommands returns the commands of this group that stand below `cluster`.
func ClusterCommands(t *cli.Terminal) []*cobra.Command {
	return []*cobra.Command{newClusterUp(t), newClusterBundle(t)}
}

func newClusterUp(t *cli.Terminal) *cobra.Command {
	var f bundleFlags
	var packageFile string
	cmd := &cobra.Command{
		Use:   "up MACHINE …",
		Short: "Make machines a cluster with TLS, add one, or upgrade them",
		Long: `Make machines a cluster with TLS, through ssh. A MACHINE is [ID=][USER@]HOST. USER is root or may use sudo. HOST is the
name or IP address under which clients and the other nodes reach the machine, and is also the default of the node's ID.

The command checks all machines before it changes one, and then does only what is missing. So run it again, with all
machines, to go on after an interruption, to add a machine, to upgrade or to renew certificates. It changes one serving
node at a time, and stops at the first that does not become healthy.

It never removes a member, deletes data, or changes a setting or a secret that a machine has. New nodes also get the
settings in the file syllecta.toml of --dir, if there is one.`,
		Example: `  syllecta cluster up --package syllecta.deb admin@node1 admin@node2 admin@node3
  syllecta cluster up --package syllecta.deb n1=root@10.0.0.1 n2=root@10.0.0.2 n3=root@10.0.0.3
  syllecta cluster up --renew admin@node1 admin@node2 admin@node3`,
		Args: cobra.MinimumNArgs(1),
	}
	cmd.Flags().StringVar(&packageFile, "package", "", "Debian package `file` for the machines that lack it or have an older version")
	f.addTo(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) (err error) {
		r := &rollout.Rollout{Term: t, Dir: &f.dir, Followers: f.followers}
		if r.Hosts, err = f.parse(cmd, args); err != nil {
			return err
		}
		if cmd.Flags().Changed("package") {
			if r.Package, err = readPackage(packageFile); err != nil {
				return cli.UsageErrorf("--package: %w", err)
			}
		}
		defer f.dir.close()
		return r.Run(cmd.Context())
	})
	return cmd
}

func readPackage(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxPackageBytes) {
		return nil, fmt.Errorf("%s is not a file of at most %d MiB", path, maxPackageBytes>>20)
	}
	content, err := os.ReadFile(path)
	if err == nil && !bytes.HasPrefix(content, []byte("!<arch>\ndebian-binary")) {
		return nil, fmt.Errorf("%s is not a Debian package", path)
	}
	return content, err
}

func newClusterBundle(t *cli.Terminal) *cobra.Command {
	var f bundleFlags
	cmd := &cobra.Command{
		Use:   "bundle MACHINE …",
		Short: "Write a bundle for each node, for \"syllecta install\"",
		Long: `Write a bundle for each node: a tar archive with its certificates, secrets and settings. Copy it to the machine, and run
"syllecta install" there. "cluster up" does both through ssh; this command is for tools such as Ansible and cloud-init.

A MACHINE is [ID=]HOST, as for "cluster up". Always name all machines, and repeat --followers. The machines of the
first run create the cluster together, and later ones join it. A second run changes no file.`,
		Example: `  syllecta cluster bundle node1 node2 node3
  syllecta cluster bundle --followers forward n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3`,
		Args: cobra.MinimumNArgs(1),
	}
	f.addTo(cmd)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		hosts, err := f.parse(cmd, args)
		if err != nil {
			return err
		}
		defer f.dir.close()
		return f.writeBundles(t, hosts)
	})
	return cmd
}

// bundleFlags are the flags that `cluster up` and `cluster bundle` share.
type bundleFlags struct {
	dir       clusterDir
	followers string
}

var (
	followerModes = []string{"redirect", "forward"}
	// connectionFlags are inherited from `cluster`. Here the arguments and the directory take their place.
	connectionFlags = []string{"server", "ca-file", "admin-token-file"}
	machinePattern  = regexp.MustCompile(`^(?:([^=@]+)=)?(\w[\w.@$\\+-]*@)?(?:\[([\w:.]+)\]|([^@]+))$`)
)

func (f *bundleFlags) addTo(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.dir.dir, "dir", "tls", "`directory` with the cluster's CA and secrets, as \"tls init\" writes it; the first run creates it")
	flags.StringVar(&f.followers, "followers", "",
		"`mode` of new nodes: redirect, or forward for clients that follow no redirects (default redirect; up keeps a cluster's mode)")
	flags.BoolVar(&f.dir.renew, "renew", false, "replace the certificates of the nodes by new ones")
	cli.OfferChoices(cmd, "followers", followerModes)
	for _, name := range connectionFlags {
		flags.String(name, "", "does not apply to this command")
		flags.Lookup(name).Hidden = true
	}
}

// parse checks the flags, and returns the machines.
func (f *bundleFlags) parse(cmd *cobra.Command, args []string) (hosts []*rollout.Host, err error) {
	switch at := slices.IndexFunc(connectionFlags, cmd.Flags().Changed); {
	case at >= 0:
		return nil, cli.UsageErrorf("--%s does not apply here: name the machines, and the cluster's directory with --dir", connectionFlags[at])
	case f.followers != "" && !slices.Contains(followerModes, f.followers):
		return nil, cli.UsageErrorf("--followers: %q is not allowed; it must be redirect or forward", cli.Shorten(f.followers))
	case len(args) > maxTLSNodes:
		return nil, cli.UsageErrorf("%d machines are more than %d", len(args), maxTLSNodes)
	case f.dir.renew && f.dir.CA() == nil:
		return nil, cli.UsageErrorf("--renew: %s has no CA; name the cluster's directory with --dir", f.dir.dir)
	}
	for _, arg := range args {
		m := machinePattern.FindStringSubmatch(arg)
		if m == nil || !isHost(m[3]+m[4]) || m[1] != "" && !settings.IsName(m[1]) {
			return nil, cli.UsageErrorf("%q is not allowed; a machine is [ID=][USER@]HOST, such as admin@node1 or n1=admin@10.0.0.1; "+
				"a port of ssh belongs in ~/.ssh/config", cli.Shorten(arg))
		}
		h := &rollout.Host{ID: m[1], Login: m[2] + m[3] + m[4], Address: m[3] + m[4]}
		if slices.ContainsFunc(hosts, func(other *rollout.Host) bool { return strings.EqualFold(other.Address, h.Address) }) {
			return nil, cli.UsageErrorf("%s is named twice", h.Address)
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

// writtenBundle is what `cluster bundle` prints about a node.
type writtenBundle struct {
	Node    string `json:"node"`
	File    string `json:"file"`
	Founder bool   `json:"founder"` // creates the cluster, together with the other founders
}

func (f *bundleFlags) writeBundles(t *cli.Terminal, hosts []*rollout.Host) error {
	d := &f.dir
	for _, h := range hosts {
		h.ID, h.At = cmp.Or(h.ID, rollout.DefaultID(h.Address)), machine.AddressesOf(h.Address)
	}
	if others := d.Others(hosts); len(hosts) == 1 && len(others) > 0 {
		return cli.UsageErrorf("name the other machines, too, so that the node finds them; %s has %s", d.dir, strings.Join(others, ", "))
	}
	_, missing := os.Lstat(d.Path(caCertFile))
	if _, err := d.Prepare(hosts, missing != nil); err != nil {
		return err
	}
	founders := d.founders()
	if len(founders) == 1 && len(hosts) > 1 {
		founders = nil // a node that has created the cluster alone would do so again, and not join the others
	}
	if len(founders) == 0 || slices.ContainsFunc(founders, func(id string) bool {
		return !slices.ContainsFunc(hosts, func(h *rollout.Host) bool { return h.ID == id })
	}) {
		t.Note("these bundles need an existing cluster, because " + d.dir + " was not made for them; for a new cluster, choose another --dir")
	}
	var written []writtenBundle
	table := t.NewTable("NODE", "BUNDLE", "ON AN EMPTY MACHINE, IT")
	for _, h := range hosts {
		w := writtenBundle{h.ID, d.Path(h.ID + ".tar"), slices.Contains(founders, h.ID)}
		bundle, err := d.Bundle(h, hosts, founders, f.followers)
		if err == nil {
			err = d.put(h.ID+".tar", bundle)
		}
		if err != nil {
			return err
		}
		written = append(written, w)
		table.AppendRow(cli.Row(w.Node, w.File, map[bool]string{true: "creates the cluster", false: "joins the existing cluster"}[w.Founder]))
	}
	return t.Print(map[string]any{"bundles": written}, func() error {
		return errors.Join(t.PrintTable(table), t.PrintText("\nEach bundle has secrets. On its machine, run: sudo syllecta install BUNDLE\n"))
	})
}
