package deploycmd

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/durable"
	"github.com/syllecta/syllecta/internal/secretfile"
)

func newTLS(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tls",
		Short: "Manage TLS certificates and gossip keys",
		Example: `  syllecta tls init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,n3.example.net
  syllecta tls show tls/n1.pem`,
	}
	cmd.AddCommand(newTLSInit(t), newTLSShow(t), newTLSRotateGossip(t))
	return cmd
}

func newTLSInit(t *cli.Terminal) *cobra.Command {
	o := tlsOptions{}
	var noLocalhost bool
	cmd := &cobra.Command{
		Use:   "init NODE=ADDRESS[,ADDRESS…] …",
		Short: "Create a CA, node certificates and the cluster's other secrets",
		Long: `Create everything that a cluster needs to encrypt its traffic: a CA, two certificates for each node,
and a gossip key. When it creates a new CA, the command also generates the admin token and the
key-encryption key for webhooks.

The node certificate identifies the node and its cluster, and secures the traffic between nodes. The
HTTP certificate lists the addresses at which clients reach the node's HTTP API. The two are not
interchangeable.

To create certificates for more nodes with the same CA, run the command again with --update. The
command does not overwrite existing files, except with --id. To renew a node's certificates, first
move its two certificates and their keys out of --dir. A running node loads new certificates without
a restart.`,
		Example: `  syllecta tls init n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,api.example.net
  syllecta tls init --update n4=10.0.0.4   # add another node later
  syllecta tls init --kubernetes | kubectl create --save-config -f -
  syllecta tls init --kubernetes --update | kubectl apply -f -`,
		Args: func(cmd *cobra.Command, args []string) error {
			if o.kubernetes {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.dir, "dir", "tls", "output `directory`; created if it does not exist")
	flags.StringVar(&o.clusterName, "cluster-name", cluster.DefaultClusterName,
		"`name` of the cluster that the nodes belong to")
	flags.IntVar(&o.days, "days", defaultCertDays, fmt.Sprintf(
		"validity of the node certificates in `days`, from 1 to %d; the CA is valid for ten years", maxCertDays))
	flags.BoolVar(&noLocalhost, "no-localhost", false,
		"omit localhost and 127.0.0.1 from the HTTP certificates")
	flags.BoolVar(&o.ifMissing, "if-missing", false, "skip nodes that already have certificates, instead of failing")
	flags.BoolVar(&o.kubernetes, "kubernetes", false,
		`print the Secret for "syllecta generate kubernetes", using its pods as the default nodes; implies --if-missing`)
	flags.BoolVar(&o.update, "update", false, "require the directory of an existing cluster, and fail instead of creating a new CA")
	flags.StringToStringVar(&o.newIDs, "id", nil,
		"assign a new node ID to a pod that starts with an empty volume, as `POD=ID`; requires --kubernetes and implies --update")
	t.AddJSON(flags)
	cmd.MarkFlagsMutuallyExclusive("kubernetes", "json")
	cmd.RunE = cli.Verb(func(_ *cobra.Command, args []string) error {
		o.localhost = !noLocalhost
		o.ifMissing = o.ifMissing || o.kubernetes
		if err := o.parse(args); err != nil {
			return err
		}
		handOver := t.WatchOwners(o.dir)
		defer func() { handOver(o.notForNodes...) }()
		if o.kubernetes {
			return printKubernetesSecret(t, &o)
		}
		made, err := o.makeAll()
		if err != nil {
			return err
		}
		return t.Print(made, func() error { return printTLS(t, made) })
	})
	return cmd
}

func newTLSShow(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show FILE",
		Short: "Show the purpose and expiration date of certificates",
		Example: `  syllecta tls show tls/n1.pem
  syllecta tls show /etc/syllecta/ca.pem --json`,
		Args: cobra.ExactArgs(1),
	}
	t.AddJSON(cmd.Flags())
	cmd.RunE = cli.Verb(func(_ *cobra.Command, args []string) error {
		certs, err := secretfile.ReadCertificatesOnce(args[0])
		if err != nil {
			return err
		}
		return printCertificates(t, certs)
	})
	return cmd
}

func newTLSRotateGossip(t *cli.Terminal) *cobra.Command {
	var add, promote, prune bool
	cmd := &cobra.Command{
		Use:   "rotate-gossip FILE",
		Short: "Rotate the gossip key, one step at a time",
		Long: `Rotate the gossip key in a file, in three steps. After each step, copy the file to every node, and
wait until all nodes have logged that they reloaded it. No restart is required.

  --add      step 1: add a new key, which the nodes accept for decryption
  --promote  step 2: make the nodes encrypt with the new key
  --prune    step 3: remove the old key, so that the nodes no longer accept it`,
		Example: `  syllecta tls rotate-gossip tls/gossip.key --add`,
		Args:    cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.BoolVar(&add, "add", false, "add a new key in the second position")
	flags.BoolVar(&promote, "promote", false, "swap the first and second keys")
	flags.BoolVar(&prune, "prune", false, "remove all keys except the first")
	cmd.MarkFlagsOneRequired("add", "promote", "prune")
	cmd.MarkFlagsMutuallyExclusive("add", "promote", "prune")
	cmd.RunE = cli.Verb(func(_ *cobra.Command, args []string) error {
		step := pruneGossipKeys
		if add {
			step = addGossipKey
		} else if promote {
			step = promoteGossipKey
		}
		return rotateGossip(t, args[0], step)
	})
	return cmd
}

// printTLS prints where to copy the files, and the flags that use them.
func printTLS(t *cli.Terminal, made madeTLS) error {
	if !slices.ContainsFunc(made.Nodes, func(n madeTLSNode) bool { return !n.Kept }) {
		return t.PrintText("All certificates are in " + cli.Printable(made.Dir) + " already. Nothing was changed.\n")
	}
	what := "Made certificates, signed by the existing CA"
	if made.NewCA {
		what = "Made a CA, a gossip key and certificates"
	}
	fmt.Fprintf(t.Out, "%s, in %s.\nCopy each node's files to its machine, and make them readable only by the node's user (mode 0600):\n\n",
		what, cli.Printable(made.Dir))
	w := t.NewTable("NODE", "FILES", "EXPIRES")
	for _, n := range made.Nodes {
		w.AppendRow(cli.Row(n.Node, strings.Join(n.Files, " "), n.Expires.Format(time.DateOnly)))
	}
	if err := t.PrintTable(w); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "\nDo not copy %s to the nodes. Preferably, keep it outside the cluster: anybody who has it can add nodes.\n\n",
		caKeyFile)
	if made.NewCA {
		fmt.Fprintf(t.Out, "For a new cluster, also start every node with --admin-token-file %s --kek-file %s, and keep a copy of %[2]s.\n"+
			"A cluster that already has data must keep its existing %[2]s.\n\n", adminTokenFile, kekFile)
	}
	for _, n := range made.Nodes {
		fmt.Fprintf(t.Out, "Settings of %s:\n  %s\n", n.Node, settings.CommandLine(n.Settings))
	}
	_, err := fmt.Fprintf(t.Out, "\nClients need the CA to trust the nodes: syllecta … --ca-file %s, curl --cacert %s\n",
		cli.Printable(made.CAFile), cli.Printable(made.CAFile))
	return err
}

// shownCertificate describes a certificate.
type shownCertificate struct {
	Role    string    `json:"role"` // ca, node, http or other
	Cluster string    `json:"cluster,omitempty"`
	Node    string    `json:"node,omitempty"`
	Subject string    `json:"subject"`
	Names   []string  `json:"names"` // addresses and URIs
	Issuer  string    `json:"issuer"`
	Begins  time.Time `json:"begins"`
	Expires time.Time `json:"expires"`
	Valid   bool      `json:"valid"` // by its dates; the signature is not checked
}

func showCertificate(cert *x509.Certificate, now time.Time) shownCertificate {
	shown := shownCertificate{
		Role: "other", Subject: cert.Subject.String(), Issuer: cert.Issuer.String(), Names: slices.Clone(cert.DNSNames),
		Begins: cert.NotBefore.UTC(), Expires: cert.NotAfter.UTC(),
		Valid: !now.Before(cert.NotBefore) && !now.After(cert.NotAfter),
	}
	for _, ip := range cert.IPAddresses {
		shown.Names = append(shown.Names, ip.String())
	}
	for _, uri := range cert.URIs {
		shown.Names = append(shown.Names, uri.String())
	}
	clusterName, node, err := cluster.ParseNodeURI(cert)
	switch {
	case cert.IsCA:
		shown.Role = "ca"
	case err == nil:
		shown.Role = "node"
		shown.Cluster = clusterName
		shown.Node = node
	case len(cert.URIs) == 0 && slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth):
		shown.Role = "http"
	}
	shown.Names = cli.OrEmpty(shown.Names)
	return shown
}

func printCertificates(t *cli.Terminal, certs []*x509.Certificate) error {
	now := time.Now()
	shown := make([]shownCertificate, len(certs))
	for i, cert := range certs {
		shown[i] = showCertificate(cert, now)
	}
	if t.JSON {
		return t.PrintJSON(struct {
			Certificates []shownCertificate `json:"certificates"`
		}{shown})
	}
	w := t.NewTable("ROLE", "SUBJECT", "NAMES", "ISSUER", "EXPIRES")
	for _, c := range shown {
		expires := c.Expires.Format(time.DateOnly)
		if !c.Valid {
			expires += " (not valid now)"
		}
		w.AppendRow(cli.Row(c.Role, c.Subject, strings.Join(c.Names, " "), c.Issuer, expires))
	}
	return t.PrintTable(w)
}

// gossipStep is one step in the rotation of the gossip key. It takes the keys that are in the key file, and returns the keys
// that the file should have next. Nodes encrypt with the first key of the list.
type gossipStep func(keys []string) ([]string, error)

func addGossipKey(keys []string) ([]string, error) {
	if len(keys) == cluster.MaxGossipKeys {
		return nil, cli.UsageErrorf("the file already contains the maximum of %d keys; remove the old ones with --prune",
			len(keys))
	}
	return slices.Insert(keys, 1, rollout.NewGossipKey()), nil
}

func promoteGossipKey(keys []string) ([]string, error) {
	if len(keys) < 2 {
		return nil, cli.UsageErrorf("there is no second key; add one with --add, and copy the file to all nodes first")
	}
	keys[0], keys[1] = keys[1], keys[0]
	return keys, nil
}

func pruneGossipKeys(keys []string) ([]string, error) {
	if len(keys) < 2 {
		return nil, cli.UsageErrorf("the only key cannot be removed")
	}
	return keys[:1], nil
}

// rotateGossip applies one step to a file, and prints the fingerprints of its keys.
func rotateGossip(t *cli.Terminal, path string, step gossipStep) error {
	raw, err := cluster.ReadGossipKeys(path)
	if err != nil {
		return err
	}

	keys := make([]string, len(raw))
	for i, key := range raw {
		keys[i] = base64.StdEncoding.EncodeToString(key)
	}
	if keys, err = step(keys); err != nil {
		return err
	}
	if err := replaceSecretFile(path, strings.Join(keys, "\n")+"\n"); err != nil {
		return err
	}

	if raw, err = cluster.ReadGossipKeys(path); err != nil {
		return err
	}
	fingerprints := make([]string, len(raw))
	for i, key := range raw {
		fingerprints[i] = cluster.GossipKeyFingerprint(key)
	}
	if err := printKeyUses(t, fingerprints); err != nil {
		return err
	}
	_, err = fmt.Fprintf(t.Out, "\nCopy %s to every node, and wait until all have reloaded it, before the next step.\n",
		cli.Printable(path))
	return err
}

// replaceSecretFile replaces a file durably. The new file gets the owner and mode of the old one, because a node that runs
// as its own user must still be able to read it.
func replaceSecretFile(path, content string) (err error) {
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	err = durable.Replace(path, func(f *os.File) error {
		_, err := f.WriteString(content)
		if owner, ok := old.Sys().(*syscall.Stat_t); ok && err == nil {
			err = errors.Join(f.Chown(int(owner.Uid), int(owner.Gid)), f.Chmod(old.Mode().Perm()))
		}
		return err
	})
	return unlessUnlistable(filepath.Dir(path), err)
}
