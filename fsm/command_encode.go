package fsm

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
)

// A command in the log is framed as
//
//	type u8 · version u8 · payload length u32 · payload · CRC-32C of all before u32
//
// The checksum covers all preceding bytes of the frame, so a reader can detect a damaged command without decoding it.
const (
	commandVersion     = 1 // the first version of every command
	commandHeaderBytes = 6
	commandCRCBytes    = 4
	// MaxCommandBytes limits a framed command. It is enough for the largest body and all other fields.
	MaxCommandBytes = MaxBodyBytes + 64<<10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode frames a command for the log.
func Encode(cmd Command) []byte { return AppendEncoded(make([]byte, 0, UsualCommandBytes), cmd) }

// UsualCommandBytes is enough for most encoded claims.
const UsualCommandBytes = 192

// AppendEncoded appends what Encode returns.
func AppendEncoded(b []byte, cmd Command) []byte {
	start := len(b)
	b = append(b, byte(cmd.commandType()), byte(versionOf(cmd)), 0, 0, 0, 0)
	b = cmd.appendPayload(b)
	binary.LittleEndian.PutUint32(b[start+2:], uint32(len(b)-start-commandHeaderBytes))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// versionOf returns the format version in which cmd is written. A command that uses none of the fields that later versions
// have added is written in the first version, which every release reads.
func versionOf(cmd Command) uint16 {
	later := commands[cmd.commandType()].later
	if later == nil {
		return commandVersion
	}
	return max(commandVersion, later.at(RequiredLevel(cmd)))
}

// payloadOf returns a decoder for the payload of a framed command.
func payloadOf(frame []byte) decoder {
	return decoder{b: frame[commandHeaderBytes:], version: uint16(frame[1])}
}

// Decode decodes what Encode returned. Byte slices of the command alias b.
func Decode(b []byte) (Command, error) {
	frame, rest, err := cutFrame(b)
	if err != nil {
		return nil, err
	}
	if len(rest) != 0 {
		return nil, fmt.Errorf("%w: trailing bytes after a command", ErrMalformed)
	}
	return decodeFrame(frame)
}

// Validate checks that Decode would accept b, which must be the output of Encode. That means that all fields of the command
// are within their limits. If they are not, Validate returns an error that wraps ErrMalformed. An invalid command must never
// be proposed, because it would stop every node.
func Validate(b []byte) error {
	if len(b) > MaxCommandBytes {
		return fmt.Errorf("%w: command of %d bytes", ErrMalformed, len(b))
	}
	frame, _ := splitFrame(b) // Encode has just computed the checksum, so it needs no check.
	return checkFrame(frame)
}

// cutFrame verifies the checksum of the first framed command in b. It returns that command without the checksum, and the
// bytes that follow the checksum.
func cutFrame(b []byte) (frame, rest []byte, err error) {
	if len(b) < commandHeaderBytes+commandCRCBytes {
		return nil, nil, fmt.Errorf("%w: truncated command", ErrMalformed)
	}
	size := binary.LittleEndian.Uint32(b[2:])
	if size > MaxCommandBytes || int(size) > len(b)-commandHeaderBytes-commandCRCBytes {
		return nil, nil, fmt.Errorf("%w: command of %d bytes", ErrMalformed, size)
	}
	end := commandHeaderBytes + int(size)
	if crc32.Checksum(b[:end], castagnoli) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, nil, fmt.Errorf("%w: command checksum does not match", ErrMalformed)
	}
	frame, rest = splitFrame(b)
	return frame, rest, nil
}

// splitFrame is cutFrame for commands whose checksum was verified.
func splitFrame(b []byte) (frame, rest []byte) {
	end := commandHeaderBytes + int(binary.LittleEndian.Uint32(b[2:]))
	return b[:end:end], b[end+commandCRCBytes:]
}

// rowOf returns the element of the table `commands` for the encoded command that begins with head. It returns an error if
// the command's type or version is unknown.
func rowOf(head []byte) (*row, error) {
	row := &commands[head[0]]
	knownVersion := head[1] == commandVersion || slices.Contains(row.later, uint16(head[1]))
	if row.decode == nil || !knownVersion {
		return nil, fmt.Errorf("%w: version %d of command type %d", ErrUnsupported, head[1], head[0])
	}
	return row, nil
}

func decodeFrame(frame []byte) (Command, error) {
	row, err := rowOf(frame)
	if err != nil {
		return nil, err
	}
	d := payloadOf(frame)
	cmd := row.decode(&d)
	if err := d.finish(); err != nil {
		return nil, fmt.Errorf("command type %d: %w", frame[0], err)
	}
	return cmd, nil
}

// checkFrame returns the error that decodeFrame would return. It allocates nothing for commands about records.
func checkFrame(frame []byte) error {
	row, err := rowOf(frame)
	if err != nil {
		return err
	}
	if row.check == nil {
		_, err = decodeFrame(frame)
		return err
	}
	if err := row.check(payloadOf(frame)); err != nil {
		return fmt.Errorf("command type %d: %w", frame[0], err)
	}
	return nil
}
