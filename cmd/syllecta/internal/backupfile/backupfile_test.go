package backupfile

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/klauspost/compress/zstd"

	"github.com/syllecta/syllecta/internal/assert"
)

var (
	//lint:ignore SA1019 Users have X25519 keys.
	identity = assert.MustGet(age.GenerateX25519Identity())
	//lint:ignore SA1019 Users have X25519 keys.
	stranger = assert.MustGet(age.GenerateX25519Identity())
	// content is longer than a chunk of age, also when it is compressed.
	content = append([]byte("\x89SYL marker"), assert.MustGet(io.ReadAll(io.LimitReader(rand.NewChaCha8([32]byte{}), 70_000)))...)
)

func knowing(identities ...age.Identity) func() ([]age.Identity, error) {
	return func() ([]age.Identity, error) { return identities, nil }
}

// pack packs b in layers, of which the first is the outermost.
func pack(b []byte, layers ...string) []byte {
	for _, form := range slices.Backward(layers) {
		var out bytes.Buffer
		var w io.WriteCloser
		switch form {
		case Age:
			w = assert.MustGet(Encrypt(&out, []age.Recipient{identity.Recipient()}))
		case Armor:
			w = armor.NewWriter(&out)
		case Gzip:
			w = gzip.NewWriter(&out)
		case Zstd:
			w = assert.MustGet(zstd.NewWriter(&out, zstd.WithWindowSize(1<<16), zstd.WithEncoderConcurrency(1)))
		}
		assert.MustGet(w.Write(b))
		assert.MustGet(0, w.Close())
		b = out.Bytes()
	}
	return b
}

func readStream(t *testing.T, r io.Reader, identities ...age.Identity) ([]byte, error) {
	f, err := Open(t.Context(), StandardInput, Options{Stdin: r, Identities: knowing(identities...)})
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

func TestEveryFormIsReadAgain(t *testing.T) {
	t.Parallel()
	for _, layers := range [][]string{nil, {Gzip}, {Zstd}, {Age}, {Armor, Age}, {Age, Zstd}, {Gzip, Armor, Age, Zstd}} {
		packed, dir, spoolDir := pack(content, layers...), t.TempDir(), t.TempDir()
		file, pipe := filepath.Join(dir, "backup"), filepath.Join(dir, "pipe")
		assert.MustGet(0, errors.Join(os.WriteFile(file, packed, 0o600), syscall.Mkfifo(pipe, 0o600)))
		go os.WriteFile(pipe, packed, 0o600)
		for _, from := range []struct {
			name  string
			stdin io.Reader
		}{{file, nil}, {pipe, nil}, {StandardInput, iotest.HalfReader(bytes.NewReader(packed))}, {StandardInput, assert.MustGet(os.Open(file))}} {
			f, err := Open(t.Context(), from.name, Options{Stdin: from.stdin, Identities: knowing(stranger, identity), SpoolDir: spoolDir})
			if err != nil || !slices.Equal(f.Layers, layers) {
				t.Fatalf("%v from %s: %+v, %v", layers, from.name, f, err)
			}
			for range 3 {
				if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, content) {
					t.Fatalf("%v from %s: %d bytes, %v", layers, from.name, len(got), err)
				}
				if size := assert.MustGet(f.Seek(0, io.SeekEnd)); size != int64(len(content)) {
					t.Errorf("%v from %s: size %d", layers, from.name, size)
				}
				assert.MustGet(f.Seek(0, io.SeekStart))
				assert.MustGet(f.Read(make([]byte, 1))) // as an upload that is broken off
				assert.MustGet(f.Seek(0, io.SeekStart))
			}
			assert.MustGet(0, f.Close())
		}
	}
}

func TestSpoolKeepsNothingReadable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := assert.MustGet(Open(t.Context(), StandardInput, Options{Stdin: bytes.NewReader(content), SpoolDir: dir}))
	defer f.Close()
	assert.MustGet(io.ReadAll(f))
	assert.MustGet(f.Seek(0, io.SeekStart))
	kept := assert.MustGet(io.ReadAll(io.NewSectionReader(f.source.(*spool).file, 0, 1<<20)))
	assert.SliceEqual(t, "files in the spool's directory", assert.MustGet(os.ReadDir(dir)), nil)
	assert.AtLeast(t, "bytes in the spool", len(kept), len(content))
	assert.Equal(t, "the spool is readable", bytes.Contains(kept, []byte("marker")), false)
	_, err := Open(t.Context(), StandardInput, Options{Stdin: bytes.NewReader(content), SpoolDir: filepath.Join(dir, "none")})
	assert.ErrorContains(t, err, "TMPDIR")
	if errors.Is(err, ErrNotFound) {
		t.Errorf("without a directory for the spool: got %v, want an error other than ErrNotFound", err)
	}
}

func TestTruncationIsNamed(t *testing.T) {
	t.Parallel()
	for _, layers := range [][]string{{Gzip}, {Zstd}, {Age}, {Armor, Age}, {Age, Zstd}, {Zstd, Age}} {
		packed := pack(content, layers...)
		for _, keep := range []int{40, 100, 175, 600, 65_536 + 200, len(packed) - 40, len(packed) - 2} {
			if _, err := readStream(t, bytes.NewReader(packed[:keep]), identity); err == nil || !strings.Contains(err.Error(), "it is truncated") {
				t.Errorf("%v, %d of %d bytes: %v", layers, keep, len(packed), err)
			}
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	var passphrase bytes.Buffer
	to := assert.MustGet(age.NewScryptRecipient("secret"))
	to.SetWorkFactor(1)
	assert.MustGet(0, assert.MustGet(age.Encrypt(&passphrase, to)).Close())
	damaged := pack(slices.Concat(content, content, content), Age)
	damaged[1000]++
	for want, c := range map[string]struct {
		input      []byte
		identities []age.Identity
	}{
		"it is empty":                  {nil, nil},
		"it is empty inside its gzip":  {pack(nil, Gzip), nil},
		"no identity was given":        {pack(content, Armor, Age), nil},
		"none of the given identities": {pack(content, Age), []age.Identity{stranger}},
		"to a passphrase":              {passphrase.Bytes(), []age.Identity{identity}},
		"its age data is damaged":      {damaged, []age.Identity{identity}},
		"more than 6 layers":           {pack([]byte("x"), Gzip, Gzip, Gzip, Gzip, Gzip, Gzip, Gzip), nil},
		"window is larger than 128":    {[]byte("\x28\xb5\x2f\xfd\x00\x90\x09\x00\x00x"), nil}, // a frame with a window of 256 MiB
		"packed with xz":               {[]byte("\xfd7zXZ\x00\x00"), nil},
		"packed with tar":              {pack(append(make([]byte, 257), "ustar"...), Gzip), nil},
	} {
		if _, err := readStream(t, bytes.NewReader(c.input), c.identities...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	broken := errors.New("the disk failed")
	if _, err := readStream(t, io.MultiReader(bytes.NewReader(pack(content, Age, Zstd)[:66_000]), iotest.ErrReader(broken)), identity); !errors.Is(err, broken) || err.Error() != broken.Error() {
		t.Errorf("a failing source: %v", err)
	}
}

func TestSilentStreamIsInterrupted(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() { w.Write([]byte("\x89")); cancel() }()
	if _, err := Open(ctx, StandardInput, Options{Stdin: r}); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestKeyFiles(t *testing.T) {
	t.Parallel()
	secret, public := identity.String(), identity.Recipient().String()
	path := filepath.Join(t.TempDir(), "keys")
	write := func(text string) string { assert.MustGet(0, os.WriteFile(path, []byte(text), 0o600)); return path }
	for _, form := range []string{"KEY", "# created: today\r\nKEY\r\n", "\ufeff  KEY # ops\n\n", `"KEY"`} {
		for _, spell := range []func(string) string{strings.ToLower, strings.ToUpper} {
			if got, err := ReadIdentities(write(strings.Replace(form, "KEY", spell(secret), 1))); err != nil || got[0].(*age.X25519Identity).String() != secret {
				t.Errorf("an identity as %q: %v", form, err)
			}
			if got, err := ReadRecipients(write(strings.Replace(form, "KEY", spell(public), 1))); err != nil || got[0].(*age.X25519Recipient).String() != public {
				t.Errorf("a recipient as %q: %v", form, err)
			}
		}
	}
	errorOf := func(_ any, err error) error { return err }
	hybrid := assert.MustGet(age.GenerateHybridIdentity()).Recipient().String()
	for want, err := range map[string]error{
		"line 2: it is a secret key":      errorOf(ReadRecipients(write("\n" + secret))),
		"contains no recipient":           errorOf(ReadRecipients(write("# none\n"))),
		"line 1: it is a recipient":       errorOf(ReadIdentities(write(public))),
		"secret key is mistyped":          errorOf(ReadIdentities(write(secret[:len(secret)-1]))),
		"is itself encrypted":             errorOf(ReadIdentities(write(string(pack([]byte(secret), Armor, Age))))),
		"expected a file name":            errorOf(ReadIdentities(secret)),
		"recipient 1: it is a secret key": errorOf(ParseRecipients([]string{secret})),
		"recipient 2: it is mistyped":     errorOf(ParseRecipients([]string{public, public[:30]})),
		"it is not an age recipient":      errorOf(ParseRecipients([]string{""})),
		"each recipient separately":       errorOf(ParseRecipients([]string{public + "\n" + public})),
		"cannot combine post-quantum":     errorOf(ParseRecipients([]string{public, hybrid})),
	} {
		if assert.NotEqual(t, want+": error", err, nil) {
			assert.Contains(t, "error", err.Error(), want)
			assert.Lacks(t, want+": error", err.Error(), secret[16:40])
		}
	}
}
