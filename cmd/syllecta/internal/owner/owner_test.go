package owner

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const nodeUser = 4711

// dirOf returns a new directory with these owners, and a function that gives the paths in it.
func dirOf(t *testing.T, uid, gid int) func(string) string {
	testcluster.NeedRoot(t)
	dir := t.TempDir()
	if os.Chown(dir, uid, gid) != nil {
		t.Skip("this system has no second user")
	}
	return func(name string) string { return filepath.Join(dir, name) }
}

func create(path string) error { return os.WriteFile(path, nil, 0o600) }

func wantOwner(t *testing.T, want string, paths ...string) {
	t.Helper()
	for _, path := range paths {
		info, err := os.Lstat(path)
		assert.Must(t, err)
		if got := fmt.Sprintf("%d:%d", statOf(info).Uid, statOf(info).Gid); got != want {
			t.Errorf("%s belongs to %s, want %s", path, got, want)
		}
	}
}

func TestOnlyNewFilesAreHandedOver(t *testing.T) {
	in, outside := dirOf(t, nodeUser, nodeUser), dirOf(t, 0, 0)
	assert.Must(t, create(in("old")), create(in("replaced")), create(outside("a")), create(outside("b")))
	p := Watch(in("."))
	assert.Must(t, os.Mkdir(in("dir"), 0o700), create(in("dir/new")), os.Link(in("dir/new"), in("shared")),
		create(in("tmp")), os.Rename(in("tmp"), in("replaced")),
		os.Symlink(outside("a"), in("link")), os.Symlink(outside("."), in("links")), os.Symlink("old", in("inner")),
		os.Link(outside("b"), in("hard")), os.Link(in("old"), in("old-again")))
	assert.Must(t, p.HandOver())
	wantOwner(t, "4711:4711", in("dir"), in("dir/new"), in("shared"), in("replaced"))
	wantOwner(t, "0:0", in("old"), outside("."), outside("a"), outside("b"))
}

func TestRenamedFilesStayRoots(t *testing.T) {
	in := dirOf(t, nodeUser, nodeUser)
	past := time.Unix(1e9, 0)
	assert.Must(t, create(in("file")), create(in("reused")), os.Chtimes(in("reused"), past, past),
		os.MkdirAll(in("dir/sub"), 0o700), create(in("dir/old")), os.MkdirAll(in("stays/sub"), 0o700))
	p := Watch(in("."))
	assert.Must(t, os.Rename(in("file"), in("file2")), os.Rename(in("dir"), in("dir2")), create(in("dir2/sub/new")),
		create(in("stays/sub/new")),
		os.Rename(in("reused"), in("reused2")), os.WriteFile(in("reused2"), []byte("as a new file with an old inode"), 0o600))
	assert.Must(t, p.HandOver())
	wantOwner(t, "0:0", in("file2"), in("dir2"), in("dir2/old"), in("dir2/sub"), in("dir2/sub/new"), in("stays"), in("stays/sub"))
	wantOwner(t, "4711:4711", in("stays/sub/new"), in("reused2"))
}

func TestMissingPathsTakeTheOwnerOfTheirParent(t *testing.T) {
	in := dirOf(t, nodeUser, nodeUser)
	tree, file, unused := Watch(in("a/b")), Watch(in("kek")), Watch(in("never"))
	assert.Must(t, os.MkdirAll(in("a/b"), 0o700), create(in("a/b/c")), create(in("kek")), create(in("beside")))
	assert.Must(t, tree.HandOver(), file.HandOver(), unused.HandOver())
	wantOwner(t, "4711:4711", in("a"), in("a/b"), in("a/b/c"), in("kek"))
	wantOwner(t, "0:0", in("beside"))
}

func TestOnlyTheServiceGroupMayRead(t *testing.T) {
	in := dirOf(t, 0, 1)
	if Watch(in("kek")) != nil {
		t.Error("another group would get the files")
	}
	group, err := user.LookupGroupId("1")
	if err != nil {
		t.Skip(err)
	}
	defer func(name string) { serviceGroup = name }(serviceGroup)
	serviceGroup = group.Name
	p := Watch(in("tls"))
	assert.Must(t, os.Mkdir(in("tls"), 0o700), create(in("tls/kek")), create(in("tls/key")))
	key, err := os.Stat(in("tls/key"))
	assert.Must(t, err)
	p.Keep(key)
	assert.Must(t, os.Rename(in("tls/key"), in("tls/kept")), p.HandOver())
	wantOwner(t, "0:1", in("tls"), in("tls/kek"))
	for name, want := range map[string]os.FileMode{"tls": 0o750, "tls/kek": 0o640, "tls/kept": 0o600} {
		if info, err := os.Stat(in(name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %o", name, info, err, want)
		}
	}
}
