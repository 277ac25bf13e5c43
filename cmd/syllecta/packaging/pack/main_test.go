package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"testing"
	"testing/fstest"
	"time"
)

func TestEntriesAreSortedAndHaveOneDate(t *testing.T) {
	files := fstest.MapFS{
		"top":      {Mode: fs.ModeDir | 0o755, ModTime: time.Now()},
		"top/b":    {Data: []byte("program"), Mode: 0o755, ModTime: time.Now()},
		"top/a":    {Data: []byte("page"), Mode: 0o644},
		"left-out": {},
	}
	var packed bytes.Buffer
	if err := pack(&packed, files, []string{"top"}, time.Unix(7, 0)); err != nil {
		t.Fatal(err)
	}
	var got []string
	archive := tar.NewReader(&packed)
	for header, err := archive.Next(); err == nil; header, err = archive.Next() {
		content, _ := io.ReadAll(archive)
		got = append(got, fmt.Sprintf("%s %s %d:%d %d %s", header.Name, header.FileInfo().Mode(), header.Uid, header.Gid, header.ModTime.Unix(), content))
	}
	want := []string{"top/ drwxr-xr-x 0:0 7 ", "top/a -rw-r--r-- 0:0 7 page", "top/b -rwxr-xr-x 0:0 7 program"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAMissingFileIsAnError(t *testing.T) {
	if err := pack(io.Discard, fstest.MapFS{}, []string{"gone"}, time.Unix(7, 0)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
