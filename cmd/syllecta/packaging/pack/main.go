// Command pack prints a tar file that does not depend on the machine that made it: all entries have the same date and belong to
// root. build.sh uses it because the tar programs of Linux and macOS have no common flags for that.
//
//	pack -dir DIRECTORY -date UNIX_SECONDS NAME…
package main

import (
	"archive/tar"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"
)

func main() {
	dir := flag.String("dir", ".", "the `directory` that has the named files and directories")
	date := flag.Int64("date", 0, "the date of all entries, in `seconds` since 1970")
	flag.Parse()
	if err := pack(os.Stdout, os.DirFS(*dir), flag.Args(), time.Unix(*date, 0)); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

// pack writes the named files in their order, and the contents of each directory sorted by name.
func pack(out io.Writer, files fs.FS, names []string, date time.Time) error {
	archive := tar.NewWriter(out)
	for _, name := range names {
		err := fs.WalkDir(files, name, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return add(archive, files, path, date)
		})
		if err != nil {
			return fmt.Errorf("packing %s: %w", name, err)
		}
	}
	return archive.Close()
}

func add(archive *tar.Writer, files fs.FS, path string, date time.Time) error {
	info, err := fs.Stat(files, path)
	if err != nil {
		return err
	}
	header := &tar.Header{Name: path, Mode: int64(info.Mode().Perm()), ModTime: date, Format: tar.FormatUSTAR}
	if info.IsDir() {
		header.Typeflag = tar.TypeDir
		header.Name += "/"
		return archive.WriteHeader(header)
	}
	content, err := fs.ReadFile(files, path)
	if err != nil {
		return err
	}
	header.Size = int64(len(content))
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = archive.Write(content)
	return err
}
