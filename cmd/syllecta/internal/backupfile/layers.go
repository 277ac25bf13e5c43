package backupfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/klauspost/compress/zstd"
)

// The forms in which a backup may be packed.
const (
	Age   = "age"
	Armor = "armor" // the text form of age
	Gzip  = "gzip"
	Zstd  = "zstd"
)

const (
	// maxLayers limits the nested layers of compression and encryption. It is enough for a backup that was compressed,
	// encrypted and armored, and then went through all three steps again.
	maxLayers = 6
	// maxWindowBytes limits the size of a zstd window, and so the memory that the decoder uses. The zstd command has the
	// same limit when it decompresses. When it compresses with --long or --ultra -22, it produces windows of exactly this
	// size.
	maxWindowBytes = 128 << 20
	// headBytes is enough to recognise each form.
	headBytes = 512
)

// These errors say why a backup cannot be opened although it may be undamaged.
var (
	ErrEmpty         = errors.New("it is empty")
	ErrNoIdentity    = errors.New("it is encrypted with age, and no identity was given")
	ErrWrongIdentity = errors.New("it is encrypted with age, and none of the given identities is among its recipients")
)

// IsEncrypted reports whether a file that begins with head is encrypted with age.
func IsEncrypted(head []byte) bool {
	form := formOf(head)
	return form == Age || form == Armor
}

// formOf returns the form of the data that begins with head, or "" if it is none of the forms that this package reads.
func formOf(head []byte) string {
	switch {
	case hasAt(head, 0, "age-encryption.org/"):
		return Age
	case hasAt(bytes.TrimSpace(head), 0, armor.Header):
		return Armor
	case hasAt(head, 0, "\x1f\x8b"):
		return Gzip
	case hasAt(head, 0, "\x28\xb5\x2f\xfd"):
		return Zstd
	case hasAt(head, 1, "\x2a\x4d\x18") && head[0]>>4 == 5: // The output of pzstd begins with a skippable frame.
		return Zstd
	}
	return ""
}

func hasAt(head []byte, offset int, magic string) bool {
	return len(head) >= offset && bytes.HasPrefix(head[offset:], []byte(magic))
}

// otherForms are formats that this package does not read. It recognises them only to tell the user how to unpack them,
// because an undamaged backup in such a format must not be called corrupt.
var otherForms = []struct {
	offset               int
	magic, name, command string
}{
	{0, "\xfd7zXZ\x00", "xz", "xz -dc"},
	{0, "BZh", "bzip2", "bzip2 -dc"},
	{0, "\x04\x22\x4d\x18", "lz4", "lz4 -dc"},
	{0, "PK\x03\x04", "zip", "unzip -p"},
	{257, "ustar", "tar", "tar -xOf"},
}

// unpacked reads the plain content of a backup through all layers of compression and encryption. The field err keeps only
// the first error of any layer. The layers that read from the failed layer then fail, too, but their errors are only
// consequences.
type unpacked struct {
	top      io.Reader // yields the plain content
	layers   []string
	decoders []*zstd.Decoder
	err      error
}

// unpack stacks one decoder on another, until the output is no longer compressed or encrypted in a known form.
func unpack(source io.Reader, identities func() ([]age.Identity, error)) (*unpacked, error) {
	u := &unpacked{}
	below := &layer{all: u, r: source}
	for {
		buffered := bufio.NewReaderSize(below, 64<<10)
		head, _ := buffered.Peek(headBytes) // The layer stores any error in u.err.
		form := formOf(head)
		u.top = buffered
		if u.err == nil {
			u.err = u.refuse(form, head)
		}

		if u.err == nil && form != "" {
			u.layers = append(u.layers, form)
			r, err := u.open(form, buffered, identities)
			next := &layer{all: u, r: r, form: form, below: below}
			next.fail(err)
			below = next
		}
		if u.err != nil {
			u.close()
			return nil, u.err
		}
		if form == "" {
			return u, nil
		}
	}
}

// refuse returns an error if the data that begins with head is empty, has too many layers, or is in one of otherForms.
func (u *unpacked) refuse(form string, head []byte) error {
	switch {
	case len(head) == 0 && len(u.layers) > 0:
		return fmt.Errorf("%w inside its %s data", ErrEmpty, u.layers[len(u.layers)-1])
	case len(head) == 0:
		return ErrEmpty
	case form != "" && len(u.layers) == maxLayers:
		return fmt.Errorf("it has more than %d layers of compression and encryption", maxLayers)
	case form != "" || hasAt(head, 0, "\x89SYL"): // This is the beginning of a plain backup.
		return nil
	}
	for _, other := range otherForms {
		if hasAt(head, other.offset, other.magic) {
			return fmt.Errorf("it is packed with %s, but only gzip, zstd and age are supported; unpack it to standard input: "+
				"%s FILE | syllecta snapshot verify -",
				other.name, other.command)
		}
	}
	return nil
}

func (u *unpacked) open(form string, r io.Reader, identities func() ([]age.Identity, error)) (io.Reader, error) {
	switch form {
	case Armor:
		return armor.NewReader(r), nil
	case Gzip:
		return gzip.NewReader(r)
	case Zstd:
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindowBytes))
		if err == nil {
			u.decoders = append(u.decoders, d)
		}
		return d, err
	}

	var keys []age.Identity
	if identities != nil {
		keys, u.err = identities()
		if u.err != nil {
			return nil, u.err
		}
	}
	keys = append(slices.Clone(keys), lastIdentity{all: u, given: len(keys) > 0})
	return age.Decrypt(r, keys...)
}

// lastIdentity is an age identity that never matches. The age library tries it last, when no real identity has matched. In
// that call, lastIdentity sees the types of the file's recipients, and uses them to choose the error message.
type lastIdentity struct {
	all   *unpacked
	given bool // the user has given at least one identity
}

func (l lastIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	native := slices.ContainsFunc(stanzas, func(s *age.Stanza) bool { return s.Type == "X25519" || s.Type == "mlkem768x25519" })
	switch {
	case !native:
		l.all.err = errors.New("it is encrypted with age to a passphrase, an SSH key or a plugin, which only the age command reads; " +
			"decrypt it into standard input: age -d FILE | syllecta snapshot verify -")
	case l.given:
		l.all.err = ErrWrongIdentity
	default:
		l.all.err = ErrNoIdentity
	}
	return nil, l.all.err
}

func (u *unpacked) Read(p []byte) (int, error) {
	n, err := u.top.Read(p)
	if err != nil && u.err != nil {
		err = u.err
	}
	return n, err
}

func (u *unpacked) close() {
	if u != nil {
		for _, d := range u.decoders {
			d.Close()
		}
	}
}

// layer reads the source, or the output of one decoder. It turns a decoder's error into one that names the form.
type layer struct {
	all   *unpacked
	r     io.Reader
	form  string // "" for the source
	below *layer
	ended bool
}

func (l *layer) Read(p []byte) (int, error) {
	if l.all.err != nil {
		return 0, l.all.err
	}
	n, err := l.r.Read(p)
	l.ended = err == io.EOF
	if err == nil || l.ended {
		return n, err
	}
	l.fail(err)
	return n, l.all.err
}

// fail stores an explanation of err in l.all.err, unless an earlier error is stored. err may be nil.
func (l *layer) fail(err error) {
	switch {
	case err == nil || l.all.err != nil:
	case l.form == "":
		l.all.err = err
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		l.all.err = fmt.Errorf("its zstd window is larger than %d MiB; "+
			"unpack it into standard input: zstd -dc --long=31 FILE | syllecta snapshot verify -",
			maxWindowBytes>>20)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		l.all.err = fmt.Errorf("it is truncated: its %s data ends too early", l.form)
	case l.below.ended && (l.form == Age || l.form == Armor): // age cannot tell a truncated chunk from a damaged one.
		l.all.err = fmt.Errorf("it is truncated, or damaged near its end: %s cannot read the last part", l.form)
	default:
		l.all.err = fmt.Errorf("its %s data is damaged: %v", l.form, err)
	}
}
