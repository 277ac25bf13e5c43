package failures

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	storeKeyID, storeSecret = "drill", "drill-secret-0123456789"
	drillBucket             = "backups"
	drillURL                = "s3://" + drillBucket + "/production"
)

// objectStore is SeaweedFS on loopback, with an empty bucket.
type objectStore struct {
	*minio.Client
	process *testcluster.Process
	flags   []string // for nodes and commands
}

func startObjectStore(t *testing.T) *objectStore {
	t.Helper()
	dir, address := t.TempDir(), testcluster.FreeAddress(t)
	config, log := filepath.Join(dir, "s3.json"), filepath.Join(dir, "log")
	writeText(t, config, fmt.Sprintf(`{"identities": [{"name": "drill", "credentials": [{"accessKey": %q, "secretKey": %q}],
		"actions": ["Admin", "Read", "Write", "List"]}]}`, storeKeyID, storeSecret))
	_, port, _ := net.SplitHostPort(address)
	// The sockets have relative names, because the path of a socket must be short.
	cmd := exec.Command("weed", "server", "-dir="+dir, "-ip="+harness.Loopback, "-ip.bind="+harness.Loopback, "-master.telemetry=false",
		"-master.peers=none", "-master.volumeSizeLimitMB=1000", "-volume.max=50", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config="+config, "-s3.port="+port, "-s3.port.iceberg=0", "-s3.localSocket=s3.sock")
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		_, port, _ := net.SplitHostPort(testcluster.FreeAddress(t))
		cmd.Args = append(cmd.Args, "-"+flag+"="+port)
		if part, isGRPC := strings.CutSuffix(flag, ".port.grpc"); isGRPC { // no flag moves these sockets
			t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + part + "-grpc-" + port + ".sock") })
		}
	}
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}
	process, err := testcluster.StartProcess(cmd, log, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if process.Kill(); t.Failed() {
			text := harness.ReadFile(t, log)
			t.Logf("--- end of the log of SeaweedFS\n%s", text[max(0, len(text)-harness.LogTailBytes):])
		}
	})
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(storeKeyID, storeSecret, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	testcluster.Eventually(t, "the store takes an object", func() bool {
		_ = client.MakeBucket(t.Context(), drillBucket, minio.MakeBucketOptions{}) // an earlier attempt may have made it
		_, err = client.PutObject(t.Context(), drillBucket, "production/notes.txt", strings.NewReader("keep"), 4, minio.PutObjectOptions{})
		return err == nil
	}, func() string { return err.Error() })
	return &objectStore{client, process, []string{"--s3-endpoint=http://" + address, "--s3-region=us-east-1"}}
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// listedBackup is a line of `snapshot list`.
type listedBackup struct {
	File, ClusterID string
	Bytes           int64
}

// TestBucketDrill loses all nodes of a cluster that has sent encrypted backups to a real S3 server, and restores it from there.
func TestBucketDrill(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	testcluster.Need(t, "age")
	if _, err := exec.LookPath("weed"); err != nil {
		testcluster.Missing(t, "the drill needs the S3 server of SeaweedFS, the program weed; `.ci/run long-tests` installs it")
	}
	store, dir := startObjectStore(t), t.TempDir()
	//lint:ignore SA1019 Users have X25519 keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	identityFile := filepath.Join(dir, "identity")
	writeText(t, identityFile, identity.String()+"\n")
	keys := []string{"AWS_ACCESS_KEY_ID=" + storeKeyID, "AWS_SECRET_ACCESS_KEY=" + storeSecret, "AWS_SESSION_TOKEN="}

	// One node makes the backups, which spares the processors. Each is larger than a part, so it takes a multipart upload.
	start := func(count int) *harness.Cluster {
		c := harness.PlanCluster(t, count)
		c.Keys = append(c.Keys, storeSecret)
		c.Nodes[0].Env = keys
		c.Nodes[0].Args = slices.Concat(c.Nodes[0].Args, store.flags, []string{
			"--backup-url=" + drillURL, "--backup-every=1s", "--backup-keep=1", "--backup-encrypt-to=" + identity.Recipient().String(),
		})
		c.RestartAll()
		return c
	}
	snapshot := func(n *harness.Node, args ...string) (stdout, stderr string, err error) {
		cmd, _ := harness.AdminVerb(t.Context(), n, slices.Concat([]string{"snapshot"}, args, store.flags)...)
		var out, said bytes.Buffer
		cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(cmd.Env, keys, []string{"SYLLECTA_IDENTITY_FILE=" + identityFile}), &out, &said
		err = cmd.Run()
		return out.String(), said.String(), err
	}
	list := func(n *harness.Node) []listedBackup {
		var listed struct{ Backups []listedBackup }
		out, said, err := snapshot(n, "list", drillURL, "--json")
		if err != nil || json.Unmarshal([]byte(out), &listed) != nil {
			t.Fatalf("snapshot list: %v\n%s%s", err, out, said)
		}
		return listed.Backups
	}
	awaitBackups := func(c *harness.Cluster, count int) {
		saved := func() int { return strings.Count(c.Nodes[0].LogText(), "saved a scheduled backup") }
		for range count {
			before := saved()
			testcluster.Eventually(t, "a backup is uploaded", func() bool { return saved() > before })
		}
	}

	lost := start(3)
	key := lost.NewTenant("shop", 0).Key
	l := &ledger{bodies: map[string]string{}}
	for i := range 100 {
		name, body := fmt.Sprint("order-", i), fmt.Sprintf("%q", strings.Repeat(rand.Text(), 7000))
		put := harness.PutRequest{Scope: backupScope, Key: name, Body: []byte(body)}
		if a := harness.UntilTold(func() harness.Answer { return harness.NewClient(lost.Nodes[i%3].URL(), key).Following().Put(put) }); a.Outcome != harness.OK {
			t.Fatalf("put %s: %v", name, a)
		}
		l.note(name, body, 0)
	}
	awaitBackups(lost, 2) // the first may have begun before the last write
	lost.KillAll()

	// The store may still finish a request of the dead node, so only the newest backup is sure to stay, and another may follow it.
	good := list(lost.Nodes[0])
	newest := good[len(good)-1]
	if len(good) > 2 || newest.Bytes <= 16<<20 {
		t.Fatalf("the bucket has %+v", good)
	}
	if out, said, err := snapshot(lost.Nodes[0], "verify", drillURL); err != nil || !strings.Contains(said, newest.ClusterID) ||
		!strings.Contains(out, "100 records") {
		t.Fatalf("verify the prefix: %v\n%s%s", err, out, said)
	}
	encrypted, plain := filepath.Join(dir, "backup.age"), filepath.Join(dir, "backup")
	if err := store.FGetObject(t.Context(), drillBucket, strings.TrimPrefix(newest.File, "s3://"+drillBucket+"/"), encrypted, minio.GetObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("age", "-d", "-i", identityFile, "-o", plain, encrypted).CombinedOutput(); err != nil {
		t.Fatalf("age: %v\n%s", err, out)
	}
	harness.MustCommand(t, lost.Nodes[0], "snapshot", "verify", plain)
	if marker := []byte(l.bodies["order-7"][:100]); bytes.Contains(harness.ReadFile(t, encrypted), marker) || !bytes.Contains(harness.ReadFile(t, plain), marker) {
		t.Error("a result must be readable only after age has decrypted the backup")
	}

	fresh := start(3)
	n := fresh.Nodes[0]
	awaitBackups(fresh, 2) // so it has rotated
	if now := list(n); len(now) < 2 || !slices.Contains(now, newest) {
		t.Fatalf("the bucket had %+v, and now has %+v", good, now)
	}
	var diagnosis string
	testcluster.Eventually(t, "doctor names the backups of the lost cluster", func() bool {
		diagnosis, _ = harness.Command(t.Context(), n, "doctor")
		return strings.Contains(diagnosis, newest.ClusterID+".snapshot.age")
	}, func() string { return diagnosis })
	if out, said, err := snapshot(n, "restore", drillURL, "--yes"); err == nil || !strings.Contains(said, newest.ClusterID+".snapshot.age") {
		t.Fatalf("restore a prefix with two clusters: %v\n%s%s", err, out, said)
	}
	var said string
	testcluster.Eventually(t, "the restore succeeds", func() bool { // an election may interrupt one
		_, said, err = snapshot(n, "restore", newest.File, "--yes", "--other-cluster")
		return err == nil
	}, func() string { return said })
	for name, body := range l.bodies {
		var replayed harness.Claimed
		harness.UntilTold(func() harness.Answer {
			replayed = harness.NewClient(n.URL(), key).Following().Claim(harness.ClaimRequest{Scope: backupScope, Key: name, Owner: "retry"})
			return replayed.Answer
		})
		if replayed.Locked || string(replayed.Record.Body) != body {
			t.Fatalf("%s is not replayed: %.200v", name, replayed.Answer)
		}
	}
	if _, err := store.StatObject(t.Context(), drillBucket, "production/notes.txt", minio.StatObjectOptions{}); err != nil {
		t.Errorf("an object that is no backup: %v", err)
	}

	store.process.Kill()
	testcluster.Eventually(t, "doctor reports the failed upload", func() bool {
		diagnosis, _ = harness.Command(t.Context(), n, "doctor")
		return strings.Contains(diagnosis, "cannot store its backups in the bucket")
	}, func() string { return diagnosis })
}
