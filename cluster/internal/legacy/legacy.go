// Package legacy recognises what release 581cd29 stored, and converts its backups to feature level 1.
//
// The old format and that of level 1 are both released, so they cannot change. This package therefore has its own copy of
// their constants, and does not follow changes in fsm. It only rearranges fields. Package fsm checks their values when it
// reads the converted backup.
//
// Log entries are not converted, because the current rules would refuse some writes that the old release has acknowledged.
package legacy

import (
	"encoding/binary"
	"io"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/snapshot"
)

// Release is the commit whose formats this package knows.
const Release = "581cd29"

// maxHeadBytes bounds what IsSnapshot reads. Only a short description comes before the state.
const maxHeadBytes = 1 << 20

// IsSnapshot reports whether r begins like a snapshot or a backup of the release.
func IsSnapshot(r io.Reader) bool {
	sr, err := snapshot.NewReader(io.LimitReader(r, maxHeadBytes))
	if err != nil {
		return false
	}
	for {
		s, err := sr.Next()
		if err != nil {
			return false
		}
		if s.ID < fsm.SectionForeign {
			return s.ID == sectionState && forms[s.Version] != nil
		}
	}
}

// StartsTerm reports whether a log entry is one with which a leader of the old release starts its term. The first entry of
// every log starts a term. The command in such an entry holds two numbers in the old release, but only one number in later
// releases. Other entries look alike in all releases.
func StartsTerm(entry []byte) bool {
	const (
		entryHeadBytes   = 34
		commandHeadBytes = 6
		checksumBytes    = 4
		typeStartTerm    = 2
	)
	if fsm.VerifyEntry(entry) != nil {
		return false
	}
	for rest := entry[entryHeadBytes:]; len(rest) > 0; {
		end := commandHeadBytes + int(binary.LittleEndian.Uint32(rest[2:]))
		if kind, version := rest[0], rest[1]; kind == typeStartTerm && version == 1 {
			r := record{rest: rest[commandHeadBytes:end]}
			r.numbers(2)
			return !r.bad && len(r.rest) == 0
		}
		rest = rest[end+checksumBytes:]
	}
	return false
}
