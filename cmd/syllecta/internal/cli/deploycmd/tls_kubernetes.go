package deploycmd

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	// kubernetesName names the Secret, the StatefulSet and the headless Service in packaging/kubernetes.yaml.
	kubernetesName = "syllecta"
	// kubernetesAPI is the name of the Service for clients.
	kubernetesAPI   = "syllecta-api"
	secretStateFile = "kubernetes.json"
)

// kubernetesPods are the pods of the manifests.
var kubernetesPods = []string{"syllecta-0", "syllecta-1", "syllecta-2"}

var podPattern = regexp.MustCompile(`^` + kubernetesName + `-\d+$`)

// secretState describes the Kubernetes Secret that is generated from a directory of certificates and keys. The state is
// saved in that directory, in secretStateFile. So the pods' ids and addresses are not lost when an operator moves the pods'
// certificates away in order to renew them.
type secretState struct {
	// Type is the Secret's type, which is chosen at random for each new CA. Kubernetes refuses to change the type of a
	// Secret, so a Secret that was generated from another directory cannot replace this one. If Type is empty, the Secret
	// has the type Opaque.
	Type string              `json:"type,omitempty"`
	Pods map[string]podState `json:"pods"`
}

type podState struct {
	ID        string   `json:"id"`
	Addresses []string `json:"addresses"`
}

// readSecretState reads the state of a directory. If a pod has certificates there, the id and the addresses in those
// certificates override the saved ones. The reason is that an operator may give a pod a new id by hand, by renaming the
// certificate for that id to the pod's file name.
func readSecretState(dir string) (secretState, error) {
	var state secretState
	path := filepath.Join(dir, secretStateFile)
	content, err := cluster.ReadPublicFile(path)
	if err == nil {
		err = json.Unmarshal(content, &state)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return state, fmt.Errorf("reading %s: %w", path, err)
	}
	if state.Pods == nil {
		state.Pods = map[string]podState{}
	}

	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return state, err
	}
	for _, file := range files {
		name, isHTTP := strings.CutSuffix(file.Name(), "-http.pem")
		_, known := state.Pods[name]
		isPod := known || podPattern.MatchString(name)
		if !isHTTP || !isPod {
			continue
		}
		if state.Pods[name], err = readPod(dir, name); err != nil {
			return state, fmt.Errorf("%w; to get new certificates for %s, move its four files out of the directory", err, name)
		}
	}
	return state, nil
}

// readPod returns the id and the addresses in a pod's certificates.
func readPod(dir, name string) (pod podState, err error) {
	raft, err := cluster.ReadCertificates(filepath.Join(dir, name+".pem"))
	if err != nil {
		return pod, err
	}
	http, err := cluster.ReadCertificates(filepath.Join(dir, name+"-http.pem"))
	if err != nil {
		return pod, err
	}
	pod.Addresses = http[0].DNSNames
	for _, ip := range http[0].IPAddresses {
		pod.Addresses = append(pod.Addresses, ip.String())
	}
	pod.Addresses = slices.DeleteFunc(pod.Addresses, func(a string) bool { return slices.Contains(localNames, a) })
	_, pod.ID, err = cluster.ParseNodeURI(raft[0])
	return pod, err
}

// choosePods adds all pods that the directory knows to o.nodes, and sets the id of each node. All pods are needed, because a
// Secret that left out a pod would take that pod's keys away. If the command line names no nodes, choosePods also adds
// kubernetesPods.
func (o *tlsOptions) choosePods(known map[string]podState) error {
	pods := maps.Clone(known)
	for _, name := range kubernetesPods {
		if _, ok := pods[name]; !ok && len(o.nodes) == 0 {
			pods[name] = podState{Addresses: []string{kubernetesAPI, name + "." + kubernetesName}}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(pods)) {
		if !slices.ContainsFunc(o.nodes, func(n tlsNode) bool { return n.id == name }) {
			o.nodes = append(o.nodes, tlsNode{id: name, addresses: pods[name].Addresses})
		}
	}

	podOf := map[string]string{}
	for i := range o.nodes {
		n := &o.nodes[i]
		n.memberID = cmp.Or(o.newIDs[n.id], pods[n.id].ID, n.id)
		if other, taken := podOf[n.memberID]; taken {
			return cli.UsageErrorf("%s and %s would both have the ID %s; nothing was changed", other, n.id, n.memberID)
		}
		podOf[n.memberID] = n.id
	}
	for name, id := range o.newIDs {
		if podOf[id] != name || !settings.IsName(id) {
			return cli.UsageErrorf("--id: invalid value %q; use POD=ID with a pod from %s, such as syllecta-2=syllecta-2b",
				cli.Shorten(name+"="+id), o.dir)
		}
	}
	return nil
}

// makeForKubernetes creates the missing files and gives pods their new ids. The caller saves the state.
func (o *tlsOptions) makeForKubernetes() (made madeTLS, state secretState, err error) {
	if state, err = readSecretState(o.dir); err != nil {
		return made, state, err
	}
	// Refuse a directory that has the state file but not the CA, as a checkout from version control may. This command would
	// generate a new CA and a new key-encryption key for it. The resulting Secret would have the saved type, so Kubernetes
	// would accept it, and the running cluster would lose its own CA and key.
	if _, err := os.Stat(filepath.Join(o.dir, caCertFile)); err != nil && state.Type != "" {
		return made, state, cli.Fail(cli.ExitConflict, fmt.Errorf("%w; nothing was changed, "+
			"because %s belongs to a cluster that already has a CA; restore that cluster's files, "+
			"or use another directory for a new cluster", err, secretStateFile))
	}

	if err := o.choosePods(state.Pods); err != nil {
		return made, state, err
	}
	if made, err = o.makeAll(); err != nil {
		return made, state, err
	}
	if made.NewCA {
		state.Type = kubernetesName + "/" + strings.ToLower(rand.Text())
	}
	for _, n := range o.nodes {
		pod, err := readPod(o.dir, n.id)
		if err == nil && pod.ID != n.memberID {
			pod.ID = n.memberID
			err = o.replaceID(n)
		}
		if err != nil {
			return made, state, err
		}
		state.Pods[n.id] = pod
	}
	return made, state, nil
}

// save writes the state only if it has changed. So the same Secret can be generated again from a read-only directory.
func (s secretState) save(dir string) error {
	content, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	content = append(content, '\n')
	path := filepath.Join(dir, secretStateFile)

	old, err := os.ReadFile(path)
	switch {
	case err != nil:
		return (&newFiles{dir: dir}).write(secretStateFile, content)
	case slices.Equal(old, content):
		return nil
	}
	return replaceSecretFile(path, string(content))
}

// printKubernetesSecret prints a Secret with the files that the nodes need. The key of the CA is not among them.
func printKubernetesSecret(t *cli.Terminal, o *tlsOptions) error {
	made, state, err := o.makeForKubernetes()
	if err != nil {
		return err
	}
	names := []string{adminTokenFile, kekFile}
	for _, n := range made.Nodes {
		names = append(names, n.Files...)
	}
	slices.Sort(names)

	var secret strings.Builder
	fmt.Fprintf(&secret, "apiVersion: v1\nkind: Secret\nmetadata:\n  name: %s\ntype: %q\ndata:\n",
		kubernetesName, cmp.Or(state.Type, "Opaque"))
	for _, name := range slices.Compact(names) {
		content, err := cluster.ReadPublicFile(filepath.Join(made.Dir, name))
		if err != nil {
			return fmt.Errorf("the Secret needs the cluster's %s: %w", name, err)
		}
		fmt.Fprintf(&secret, "  %s: %s\n", name, base64.StdEncoding.EncodeToString(content))
	}

	if err := state.save(o.dir); err != nil {
		if made.NewCA {
			// The new CA has come with a new random type for the Secret. If that type is not saved, later runs would print
			// another type, and Kubernetes would refuse to update the Secret.
			return err
		}
		fmt.Fprintf(t.Err, "Could not save the pods' IDs and addresses for later renewals: %s\n", cli.Printable(err.Error()))
	}
	if made.NewCA {
		fmt.Fprintf(t.Err, "Created the secrets for a new cluster in %s. Keep that directory: the Secret does not contain %s.\n"+
			"If kubectl rejects the Secret, a cluster already exists: keep its Secret, and use that cluster's directory instead.\n",
			cli.Printable(made.Dir), caKeyFile)
	}
	return t.PrintText(secret.String())
}

// replaceID replaces the certificate and the key that a pod uses with other nodes.
func (o *tlsOptions) replaceID(n tlsNode) error {
	ca, err := readIssuer(filepath.Join(o.dir, caCertFile), filepath.Join(o.dir, caKeyFile), o.clusterName)
	if err != nil {
		return err
	}
	raft, err := ca.node(o.clusterName, n.memberID, validity{time.Now(), o.days})
	if err != nil {
		return err
	}
	own := n.ownFiles()
	if err := replaceSecretFile(filepath.Join(o.dir, own[0]), string(raft.cert)); err != nil {
		return err
	}
	return replaceSecretFile(filepath.Join(o.dir, own[1]), string(raft.key))
}
