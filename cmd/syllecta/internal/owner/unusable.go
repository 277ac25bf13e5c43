package owner

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// Unusable returns the first file at or below dir that belongs to another user, and that this process cannot read and write.
// It returns "" if there is none.
func Unusable(dir string) (file string) {
	// If dir is a symbolic link, the trailing slash makes the kernel follow it. Reading the link and walking its target
	// could lead to the wrong directory, because a link below /proc can report "/" as its target.
	_ = filepath.WalkDir(dir+"/", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || entry.Type()&fs.ModeSymlink != 0:
			return nil
		case entry.Name() == "lost+found" && entry.IsDir(): // It belongs to root, and exists if dir is a file system of its own.
			return fs.SkipDir
		case Foreign(name) && errors.Is(unix.Access(name, unix.R_OK|unix.W_OK), fs.ErrPermission):
			file = filepath.Clean(name)
			return fs.SkipAll
		}
		return nil
	})
	return file
}

// Foreign reports whether a file exists and belongs to another user.
func Foreign(path string) bool {
	info, err := os.Stat(path)
	return err == nil && int(statOf(info).Uid) != os.Geteuid()
}

// Self returns the user of this process in a form that chown accepts: the name, or else the numeric id.
func Self() string {
	id := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
