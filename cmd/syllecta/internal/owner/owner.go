// Package owner keeps a node's files usable by the node's user. When a command runs as root and creates files in a
// directory, this package makes the directory's owner the owner of those files.
package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// serviceGroup is the group through which the packaged service reads /etc/syllecta, which belongs to root. New files in a
// directory that belongs to root and to this group are made readable by the group.
//
// In a directory that belongs to root and to any other group, new files stay as they are. The files may hold secrets, and
// the directory's group alone does not show that the group's members may read them.
var serviceGroup = "syllecta"

// Place is a file or a directory tree in which root is about to create files.
type Place struct {
	dir      string // the nearest directory that exists; its owner gets the new files
	name     string // the place's name within dir; "." for all of dir
	uid, gid int    // the owner of dir
	// before lists the files that already belonged to root when Watch ran. It maps each file's name to its inode. Root keeps
	// these files, because the directory may also hold files that are not the node's.
	before map[string]uint64
	// kept lists the same files as the field `before`, but by their identity instead of their name. So a file is still
	// recognized if the owner of the directory renames it. The method Keep adds further files.
	kept map[identity]bool
}

// identity identifies a file under any name. The modification time distinguishes it from a new file that reuses the inode of
// a deleted one.
type identity struct {
	device, inode uint64
	modified      int64
}

func identityOf(info fs.FileInfo) identity {
	return identity{uint64(statOf(info).Dev), statOf(info).Ino, info.ModTime().UnixNano()}
}

// Watch records which files root already has at a path, so that HandOver can later give away only the new files. The path
// need not exist yet. Watch returns nil if there will be nothing to give away: the process does not run as root, or the
// directory belongs to root and its group is not serviceGroup.
func Watch(path string) *Place {
	if path == "" || os.Geteuid() != 0 {
		return nil
	}

	p := &Place{dir: filepath.Clean(path), name: "."}
	info, err := os.Stat(p.dir)
	for err != nil || !info.IsDir() {
		parent := filepath.Dir(p.dir)
		if parent == p.dir {
			return nil // The command will report why it cannot use the path.
		}
		p.name = filepath.Base(p.dir)
		p.dir = parent
		info, err = os.Stat(p.dir)
	}

	p.uid = int(statOf(info).Uid)
	p.gid = int(statOf(info).Gid)
	if p.uid == 0 {
		if group, err := user.LookupGroup(serviceGroup); err != nil || group.Gid != strconv.Itoa(p.gid) {
			return nil
		}
	}

	p.before = map[string]uint64{}
	p.kept = map[identity]bool{}
	// HandOver meets the same errors, and reports them.
	_ = p.eachOfRoot(func(_ *os.Root, name string, info fs.FileInfo) error {
		p.before[name] = statOf(info).Ino
		p.Keep(info)
		return nil
	})
	return p
}

// Keep exempts a file from HandOver. The file must not be written afterwards, because its modification time is part of its
// identity.
func (p *Place) Keep(file fs.FileInfo) { p.kept[identityOf(file)] = true }

// HandOver gives the files that root has created since Watch to the owner of the directory. It follows no symbolic link, and
// skips a file that has a hard link outside the place. So the directory's owner cannot obtain any other file that belongs to
// root by linking to it.
func (p *Place) HandOver() error {
	names := map[uint64]uint64{} // how many names of each inode the walk has seen
	return p.eachOfRoot(func(root *os.Root, name string, info fs.FileInfo) error {
		stat := statOf(info)
		if inode, existed := p.before[name]; existed && inode == stat.Ino {
			return nil
		}
		if p.kept[identityOf(info)] {
			if info.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		names[stat.Ino]++
		if !info.IsDir() && names[stat.Ino] < uint64(stat.Nlink) {
			// The file has further hard links, as the files that snapshots share do. Hand it over only when the walk reaches
			// its last link, which shows that all links are inside the place.
			return nil
		}
		return p.give(root, name, info)
	})
}

// give changes the owner of one file. It works on the open file, because the owner of the directory could replace the name
// at any moment.
func (p *Place) give(root *os.Root, name string, seen fs.FileInfo) error {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !os.SameFile(info, seen) {
		return err
	}
	if err := f.Chown(p.uid, p.gid); err != nil || p.uid != 0 {
		return err
	}
	mode := seen.Mode().Perm()
	return f.Chmod(mode | mode&0o500>>3) // Give the group the same read and execute permissions as root.
}

// eachOfRoot calls visit for each regular file and directory of the place that belongs to root. It goes on after an error,
// and returns the first error. For a directory, visit may return fs.SkipDir.
func (p *Place) eachOfRoot(visit func(root *os.Root, name string, info fs.FileInfo) error) (first error) {
	root, err := os.OpenRoot(p.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if info, err := root.Lstat(p.name); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return nil // WalkDir would follow a link at which it starts.
	}
	_ = fs.WalkDir(root.FS(), p.name, func(name string, _ fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = root.Lstat(name)
		}
		if err == nil && statOf(info).Uid == 0 && (info.IsDir() || info.Mode().IsRegular()) {
			err = visit(root, name, info)
		}
		if errors.Is(err, fs.SkipDir) {
			return fs.SkipDir
		}
		if first == nil && err != nil && !errors.Is(err, fs.ErrNotExist) { // A running node deletes files meanwhile.
			first = fmt.Errorf("changing the owner of %s to user %d and group %d: %w", filepath.Join(p.dir, name), p.uid, p.gid, err)
		}
		return nil
	})
	return first
}

func statOf(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }
