package cluster

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"strings"

	"github.com/syllecta/syllecta/internal/durable"
)

// A document is a small file of the data directory: a line of JSON, and a line with its checksum.
const (
	documentVersion  = 1
	maxDocumentBytes = 64 << 10
)

// documentHead contains the fields that every document begins with.
type documentHead struct {
	Version int `json:"version"`
}

// encodeDocument encodes v as a document.
func encodeDocument(v any) (string, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s\ncrc32c %08x\n", raw, crc32c(raw)), nil
}

func crc32c(line []byte) uint32 {
	return crc32.Checksum(line, crc32.MakeTable(crc32.Castagnoli))
}

// writeDocument replaces the document at path atomically and durably.
func writeDocument(path string, v any) error {
	content, err := encodeDocument(v)
	if err != nil {
		return err
	}
	return writeDurably(path, content)
}

// readDocument reads the document at path into v. It rejects a damaged document, and one of a newer version.
func readDocument(path string, v any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(raw) > maxDocumentBytes {
		return fmt.Errorf("%s is larger than %d bytes", path, maxDocumentBytes)
	}
	line, rest, _ := strings.Cut(string(raw), "\n")
	if rest != fmt.Sprintf("crc32c %08x\n", crc32c([]byte(line))) {
		return fmt.Errorf("%s is damaged: its checksum does not match", path)
	}
	var head documentHead
	if err := json.Unmarshal([]byte(line), &head); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if head.Version != documentVersion {
		return fmt.Errorf("%s has format version %d, this release reads version %d", path, head.Version, documentVersion)
	}
	if err := json.Unmarshal([]byte(line), v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// writeDurably writes a file atomically and durably: even after a power failure, the file is never partly written. That
// matters because losing such a file can make the Raft log unusable. An example is the file that holds the node's id.
func writeDurably(path, content string) error {
	return durable.Replace(path, func(f *os.File) error {
		_, err := f.WriteString(content)
		return err
	})
}
