package input

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(text string, order binary.AppendByteOrder) (raw []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		raw = order.AppendUint16(raw, unit)
	}
	return raw
}

func encodings(text string) [][]byte {
	return [][]byte{
		[]byte(text),
		[]byte("\ufeff" + text),
		inUTF16("\ufeff"+text, binary.LittleEndian),
		inUTF16("\ufeff"+text, binary.BigEndian),
	}
}

// check holds a parser against a table. A result that begins with ! is a part of an error.
func check[T any](t *testing.T, parse func(string) (T, error), table map[string]string) {
	t.Helper()
	for text, want := range table {
		got, err := parse(text)
		if cause, fails := strings.CutPrefix(want, "!"); fails {
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, cause)
			}
		} else if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestReadIsTheSameInEachEncoding(t *testing.T) {
	const text = " {\"a\":\"é 日本 🙂\"}\r\n"
	for _, raw := range encodings(text) {
		if got, err := Read(bytes.NewReader(raw), len(text)); err != nil || string(got) != text {
			t.Errorf("% x: got %q, %v", raw, got, err)
		}
		for _, limit := range []int{2, len(text) - 1} {
			if _, err := Read(bytes.NewReader(raw), limit); !errors.Is(err, ErrTooLong) {
				t.Errorf("% x with a limit of %d: got %v", raw, limit, err)
			}
		}
	}
}

func TestDecodeNamesWhatItCannotRead(t *testing.T) {
	check(t, func(raw string) (string, error) {
		text, err := Decode([]byte(raw))
		return string(text), errors.Join(err, CheckUTF8(text))
	}, map[string]string{
		"": "", "1": "1", "ab\x00": "ab\x00", "a\ufffd": "a\ufffd", "\ufeffa\ufffd": "a\ufffd",
		"\x00\x00\x00\x00":              "\x00\x00\x00\x00",
		"a\x00b\x00":                    "!UTF-16 without a byte order mark",
		"\x00a\x00b":                    "!UTF-16 without a byte order mark",
		"a\x00\x00\x00":                 "!UTF-32",
		"\x00\x00\x00a":                 "!UTF-32",
		"\xff\xfe\x00\x00a\x00\x00\x00": "!UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00a": "!UTF-32",
		"\xff\xfea\x00\n\x00b":          "!UTF-16, but line 2",
		"\xff\xfe\x00\xd8a\x00":         "!UTF-16, but line 1",
		"\xfe\xff\x00a\xdc\x00":         "!UTF-16, but line 1",
		"a\ncaf\xe9":                    "!line 2 is not UTF-8",
		"\ufeffa\ncaf\xe9":              "!line 2 is not UTF-8",
	})
}

// A tool that reads the mark as text adds a second one when it saves the file. A secret or a setting must not change by that.
func TestSecondMarkIsTrimmed(t *testing.T) {
	for _, raw := range encodings("\ufeffkey\n") {
		text, err := Decode(raw)
		if got := string(Lines(text)); err != nil || got != "key\n" {
			t.Errorf("%q: got %q, %v; want the key alone", raw, got, err)
		}
	}
}

func TestReadFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("f", inUTF16("\ufeff a \r\n\r\n\ufeffb\rc\u00a0", binary.LittleEndian), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile("f", 100); err != nil || string(got) != "a\n\nb\nc" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := ReadFile("f", 3); err == nil || err.Error() != "f: it is too long: more than 3 bytes" {
		t.Errorf("got %v", err)
	}
}

func TestSecret(t *testing.T) {
	check(t, Secret, map[string]string{
		"\ufeff a b \r\n": "a b", `a"b"`: `a"b"`, `"`: `"`, `"ab"`: "!quotes", "'ab'\n": "!quotes", "“ab”": "!quotes",
	})
}

func TestWords(t *testing.T) {
	check(t, Bool, map[string]string{"True": "true", "1": "true", `"yes"`: "true", "OFF\r": "false", "": "!neither", "2": "!neither"})
	if got, ok := Choice(" INFO\r", "debug", "info"); got != "info" || !ok {
		t.Errorf("got %q, %v", got, ok)
	}
	if got, ok := Choice("Loud", "debug", "info"); got != "Loud" || ok {
		t.Errorf("got %q, %v", got, ok)
	}
}

func TestPath(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", "/home/a")
	if err := errors.Join(os.MkdirAll("~/old", 0o700), os.Mkdir("old\r", 0o700)); err != nil {
		t.Fatal(err)
	}
	check(t, Path, map[string]string{
		"~/bk": "/home/a/bk", "\"~/b k\"\r": "/home/a/b k", "~bk": "~bk", "a/~/b": "a/~/b", "": "", "~/old": "~/old", "old\r": "old\r",
	})
	t.Setenv("HOME", "")
	check(t, Path, map[string]string{"~/bk": "!home directory"})
}

func TestWhole(t *testing.T) {
	check(t, Whole, map[string]string{
		"010": "10", "-5": "-5", "+5\r": "5", "1_000": "1000", "1,000": "1000", "1\u202f000": "1000", "3600.0": "3600", "1e+06": "1000000",
		"9223372036854775807": "9223372036854775807", "9223372036854775808": "!too large",
		"1.5": "!whole", "1.000": "!point", "1.000.000": "!point", "1,5": "!comma", "": "!not a number", "0x10": "!not a number", "1/1": "!not a number",
	})
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]string{
		"1_000": "1000", "1,000 bytes": "1000", "1GB": "1000000000", "1.5 gb": "1500000000", "2GiB": "2147483648", "512Mi": "536870912",
		"1.1 KiB": "1126", "0.125GB": "125000000", "1,000,000 kB": "1000000000",
		"1,5GB": "!comma", "1,500 MB": "!comma", "1.500 MB": "!point", "1G": "!use GB or GiB", "1.5": "!whole",
		"9000 PiB": "!too large", "GB": "!not a size", "1 Gbit": "!not a size", "": "!not a size",
	})
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]string{
		"0": "0s", "1.500s": "1.5s", "-1d": "-24h0m0s", "7d": "168h0m0s", "7 days": "168h0m0s", "1d12h": "36h0m0s", "1.5D": "36h0m0s",
		"2w": "336h0m0s", "1y": "8760h0m0s", "1 hour, 30 min": "1h30m0s", "'5 s'\r": "5s",
		"1M": "!minutes or months", "1 month": "!months vary", "30": "!needs a unit", "1h30": "!needs a unit", "1,5h": "!comma",
		"5 s 10 min 2 h": "!or several", "5m 5m": "!or several",
		"200y200y": "!too large", "300y": "!too large", "": "!not a duration", "d": "!not a duration", "1.2.3d": "!not a duration", "1x": "!not a duration",
	})
}

func TestTime(t *testing.T) {
	in := func(name string) func(string) (string, error) {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		return func(text string) (string, error) {
			at, err := Time(text, zone, time.Date(2026, 12, 25, 23, 30, 0, 0, time.UTC))
			return at.UTC().Format("2006-01-02 15:04:05.999"), err
		}
	}
	const nine = "2026-12-25 09:00:00"
	check(t, in("Europe/Berlin"), map[string]string{
		"2026-12-25 10:00": nine, "2026-12-25T10:00:00": nine, "2026/12/25 10:00 CET": nine, "25 Dec 2026, 10:00": nine,
		"2026-12-25t09:00z": nine, "2026-12-25 9:00 UTC": nine, "2026-12-25T04:00:00-05:00": nine, "2026-12-25 14:30:00 +0530 IST": nine,
		"Dec 25, 2026 10:00 am": nine, "2026-12-25T09:00:00.25Z": nine + ".25", "2028-02-29 13:00": "2028-02-29 12:00:00",
		"2026-12-25": "2026-12-24 23:00:00", "today": "2026-12-25 23:00:00", "Yesterday": "2026-12-24 23:00:00",
		"now": "2026-12-25 23:30:00", "1h": "2026-12-25 22:30:00", "-1h": "2026-12-25 22:30:00", "2 days ago": "2026-12-23 23:30:00",
		"in 1d": "2026-12-26 23:30:00", "+1h": "2026-12-26 00:30:00", "2026-10-25 02:30 CEST": "2026-10-25 00:30:00",
		"25/12/2026": "!year first", "01.02.26 10:00": "!year first", "2026-02-30": "!not a valid date", "2026-12-25 25:00": "!time of day",
		"2026-10-25 02:30": "!twice", "2026-03-29 02:30": "!does not exist", "2026-12-25 10:00 IST": "!abbreviations are ambiguous", "1M": "!minutes or months",
		"": "!not a time", "0": "!not a time", "1798192800": "!not a time", "2026-12-25T10:00+24:00": "!not a time",
	})
	check(t, in("America/Santiago"), map[string]string{"2026-09-06": "2026-09-06 04:00:00"})
}

func FuzzInput(f *testing.F) {
	for _, seed := range []string{"1d12h", "1.5 GiB", "2026-12-25 10:00 +01", "1e9", "\xff\xfea\x00", "'é'\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if want, err := time.ParseDuration(text); err == nil && len(text) <= maxValueBytes {
			check(t, Duration, map[string]string{text: want.String()})
		}
		if d, err := Duration(text); err == nil {
			check(t, Duration, map[string]string{d.String(): d.String()})
		}
		if n, err := Whole(text); err == nil {
			check(t, Size, map[string]string{text: fmt.Sprint(n)})
		}
		_, _ = Size(text)
		_, _ = Time(text, time.UTC, time.Unix(0, 0))
		_, _ = Decode([]byte(text))
		if text = "a" + text; utf8.ValidString(text) && !strings.ContainsAny(text, "\x00\ufffd") {
			for _, raw := range encodings(text) {
				if got, err := Decode(raw); err != nil || string(got) != text {
					t.Errorf("% x: got %q, %v", raw, got, err)
				}
			}
		}
	})
}
