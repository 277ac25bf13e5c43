package webhook

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/syllecta/syllecta/internal/assert"
)

// commitsJSON returns a push of about that size, whose commits differ in a hash of that many bytes.
func commitsJSON(size, hashBytes int) []byte {
	random, hash := rand.NewChaCha8([32]byte{}), make([]byte, hashBytes)
	b := []byte(`{"commits":[`)
	for i := 0; len(b) < size; i++ {
		_, _ = random.Read(hash) // never fails
		b = fmt.Appendf(b, `{"id":"%x","message":"Update the page","author":{"name":"Ada","username":"ada"},"added":[],`+
			`"removed":[],"modified":["docs/page%d.md"],"url":"https://git.example/shop/site/commit/%[1]x"},`, hash, i%50)
	}
	return append(b[:len(b)-1], "]}"...)
}

func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

func TestCompressed(t *testing.T) {
	t.Parallel()
	small, large, binary := commitsJSON(2<<10, 20), commitsJSON(2<<20, 4), noise(1<<20)
	line, form := append(slices.Clone(large), '\n'), []byte("payload="+url.QueryEscape(string(large)))
	for name, c := range map[string]struct {
		stored               Stored
		body                 []byte
		compressed, oversize bool
		decoded              int // at least, and at most 100 more
	}{
		"tiny":                  {Stored{Payload: []byte(`{}`)}, nil, false, false, 2},
		"small":                 {Stored{Payload: small, Headers: http.Header{"A": {"b"}}}, small, true, false, len(small)},
		"large":                 {Stored{Payload: large}, large, true, true, len(large)},
		"large without a body":  {Stored{Payload: large}, nil, true, true, len(large)},
		"large and raw":         {Stored{Payload: large, Raw: line, ContentType: "application/json"}, line, true, true, len(line)},
		"a large raw form":      {Stored{Payload: large, Raw: form}, form, true, true, len(form)},
		"what level 5 accepted": {Stored{Payload: quote(string(toUTF8(binary))), Raw: binary}, binary, false, false, len(quote(string(toUTF8(binary))))},
	} {
		b, err := EncodeCompressed(c.stored, c.body)
		if !assert.NoError(t, name, err) {
			continue
		}
		assert.AtMost(t, name+": bytes", len(b), MaxLargeBytes)
		assert.Equal(t, name+": compressed", b[0] == compressedVersion, c.compressed)
		assert.Equal(t, name+": oversize", IsOversize(b), c.oversize)
		if n := DecodedSize(b); n < c.decoded || n > c.decoded+100 {
			t.Errorf("%s: the decoded size is %d, want about %d", name, n, c.decoded)
		}
		if got, err := DecodeStored(b); err != nil || !reflect.DeepEqual(got, c.stored) {
			t.Errorf("%s comes back changed: %v", name, err)
		}
	}
}

func TestCompressedIsBounded(t *testing.T) {
	t.Parallel()
	if _, err := EncodeCompressed(Stored{Payload: noise(2 << 20)}, nil); !errors.Is(err, ErrIncompressible) || !errors.Is(err, ErrTooLarge) {
		t.Errorf("noise: %v", err)
	}
	if _, err := EncodeCompressed(Stored{Payload: make([]byte, MaxDecodedBytes+1)}, nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("more than a reader decodes: %v", err)
	}
	good, err := EncodeCompressed(Stored{Payload: commitsJSON(300<<10, 1)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	inner, payload, frame, _ := compressedParts(good)
	stating := func(inner, payload int, frame []byte) []byte {
		return append(binary.AppendUvarint(binary.AppendUvarint([]byte{compressedVersion}, uint64(inner)), uint64(payload)), frame...)
	}
	encoder, _ := sharedEncoder()
	for name, b := range map[string][]byte{
		"a smaller size":       stating(inner-1, payload, frame),
		"a much smaller size":  stating(10, payload, frame),
		"a larger size":        stating(inner+1, payload, frame),
		"a size beyond limits": stating(MaxDecodedBytes+1, payload, frame),
		"another payload size": stating(inner, payload-1, frame),
		"a cut frame":          good[:len(good)-1],
		"two frames":           slices.Concat(good, frame),
		"compressed twice":     stating(len(good), payload, encoder.EncodeAll(good, nil)),
	} {
		if _, err := DecodeStored(b); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestCompressedFormat reads bytes that were put together from the description of the encoding and RFC 8878.
func TestCompressedFormat(t *testing.T) {
	t.Parallel()
	b, _ := hex.DecodeString("7e0702" + "28b52ffd2007" + "390000" + "010000027b7d00")
	s, err := DecodeStored(b)
	assert.Must(t, err)
	assert.Equal(t, "payload", string(s.Payload), "{}")
	assert.Equal(t, "decoded size", DecodedSize(b), 7)
}

// FuzzCompressed: a decoded event is no larger than DecodedSize has said, and every payload comes back as it was.
func FuzzCompressed(f *testing.F) {
	for _, s := range append(slices.Clone(storedSamples), Stored{Payload: commitsJSON(2<<10, 2)}) {
		b, err := EncodeCompressed(s, nil)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, uint8(60))
	}
	f.Fuzz(func(t *testing.T, b []byte, repeats uint8) {
		if s, err := DecodeStored(b); err == nil && max(len(s.Payload), len(s.Raw)) > DecodedSize(b) {
			t.Fatalf("%x has more than %d bytes", b, DecodedSize(b))
		}
		payload := bytes.Repeat(b, int(repeats))
		if encoded, err := EncodeCompressed(Stored{Payload: payload}, nil); err == nil {
			if s, err := DecodeStored(encoded); err != nil || !bytes.Equal(s.Payload, payload) {
				t.Fatalf("%d times %x comes back changed: %v", repeats, b, err)
			}
		}
	})
}

func BenchmarkStored(b *testing.B) {
	s := Stored{Payload: commitsJSON(2_000, 20)}
	for name, encode := range map[string]func() ([]byte, error){
		"plain":      func() ([]byte, error) { return EncodeStored(s) },
		"compressed": func() ([]byte, error) { return EncodeCompressed(s, nil) },
	} {
		encoded, err := encode()
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name+"/encode", func(b *testing.B) {
			for b.Loop() {
				_, _ = encode()
			}
			b.ReportMetric(float64(len(encoded)), "stored-bytes")
		})
		b.Run(name+"/decode", func(b *testing.B) {
			for b.Loop() {
				_, _ = DecodeStored(encoded)
			}
		})
	}
}

// TestLargeEncodersAreBounded takes all slots, so it must not run beside other tests.
func TestLargeEncodersAreBounded(t *testing.T) {
	shared := largeEncoderSlots
	defer func() { largeEncoderSlots = shared }()
	synctest.Test(t, func(t *testing.T) {
		largeEncoderSlots = make(chan struct{}, cap(shared)) // synctest sees only waits on channels of its own
		for range cap(shared) {
			largeEncoderSlots <- struct{}{}
		}
		done := make(chan error, 1)
		go func() {
			_, err := compressLarge(nil, commitsJSON(1<<10, 20))
			done <- err
		}()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("an encoder has run although all slots were taken")
		}
		<-largeEncoderSlots
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
