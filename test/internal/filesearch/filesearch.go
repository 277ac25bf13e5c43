// Package filesearch looks for secrets and erased data in a node's files, also inside compressed tables. It is separate from
// package harness so that harness need not link a part of Pebble.
package filesearch

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/sstable"

	_ "github.com/syllecta/syllecta/internal/goversion" // explains why Pebble fails to compile with a new Go
)

// Find returns those of the given texts that occur in a file. It reads the file piece by piece, because logs are large.
func Find(t *testing.T, path string, texts ...string) (in []string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	content := io.MultiReader(f, bytes.NewReader(TableRows(t, path)))
	longest := 0
	for _, text := range texts {
		longest = max(longest, len(text))
	}
	b := make([]byte, 1<<20)
	for kept := 0; ; {
		n, err := content.Read(b[kept:])
		for _, text := range texts {
			if bytes.Contains(b[:kept+n], []byte(text)) && !slices.Contains(in, text) {
				in = append(in, text)
			}
		}
		if errors.Is(err, io.EOF) {
			return in
		}
		if err != nil {
			t.Fatal(err)
		}
		tail := min(longest, kept+n) // a text may go on in the next piece
		kept = copy(b, b[kept+n-tail:kept+n])
	}
}

// TableRows returns the uncompressed keys and values of a Pebble table, including rows that newer rows hide. It returns nil
// for other files.
func TableRows(t *testing.T, path string) (rows []byte) {
	t.Helper()
	if filepath.Ext(path) != ".sst" {
		return nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	table, err := sstable.NewMemReader(content, sstable.ReaderOptions{})
	if err != nil {
		t.Logf("only the bytes of %s are searched: %v", path, err) // the node was killed while it wrote the table
		return nil
	}
	defer table.Close()
	it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		t.Fatal(err)
	}
	for row := it.First(); row != nil; row = it.Next() {
		value, _, err := row.Value(nil)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row.K.UserKey...)
		rows = append(rows, value...)
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return rows
}
