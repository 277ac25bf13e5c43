package proxy

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

const (
	shop, admin, other = "https://shop.example", "https://admin.example", "https://other.example"
	exposed            = "Retry-After, Idempotent-Replayed, Idempotent-Body-Omitted"
)

func corsOf(h http.Header) string {
	return fmt.Sprint(h["Access-Control-Allow-Origin"], h["Access-Control-Allow-Credentials"], h["Access-Control-Expose-Headers"], h["Vary"])
}

func TestOwnResponsesAllowOrigins(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ allowed, origin, want string }{
		{shop + " " + admin, admin, "[" + admin + "] [true] [" + exposed + "] [Origin]"},
		{shop, other, "[] [] [] [Origin]"},
		{"* " + shop, other, "[*] [] [" + exposed + "] [Origin]"},
		{"", shop, "[] [] [] []"},
	} {
		g := newRig(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/close" {
				hangUp(w, "")
			}
		}, func(config *Config) { config.AllowOrigins = strings.Fields(c.allowed) })
		origin := "Origin: " + c.origin
		for _, step := range []struct {
			status          int
			path, principal string
		}{{400, "/", "A: b"}, {502, "/close", user}, {409, "/close", user}, {422, "/", user}} {
			if header, _ := g.want(step.status, "POST "+step.path, "", key, origin, step.principal); corsOf(header) != c.want {
				t.Errorf("%v, %d: CORS headers = %s, want %s", c, step.status, corsOf(header), c.want)
			}
		}
		for _, headers := range [][]string{{origin}, {origin, user, key + "2"}} {
			if header, _ := g.want(200, "POST /", "", headers...); corsOf(header) != "[] [] [] []" {
				t.Errorf("%v: the service's response has the CORS headers %s, want none", c, corsOf(header))
			}
		}
	}
}

func TestReplayFitsItsOrigin(t *testing.T) {
	t.Parallel()
	service := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		w.Header().Set("Access-Control-Allow-Credentials", "true")
		w.Header().Set("Access-Control-Expose-Headers", "Receipt")
		w.Header().Set("Vary", "Accept, origin")
	}
	plain := newRig(t, service, nil)
	named := newRig(t, service, func(c *Config) { c.AllowOrigins = []string{shop, admin} })
	all := newRig(t, service, func(c *Config) { c.AllowOrigins = []string{"*"} })
	for i, c := range []struct {
		g                  *rig
		first, retry, want string
	}{
		{plain, shop, shop, "[" + shop + "] [true] [Receipt]"},
		{plain, shop, other, "[] [] [Receipt]"},
		{named, shop, admin, "[" + admin + "] [true] [Receipt " + exposed + "]"},
		{named, shop, other, "[] [] [Receipt]"},
		{named, other, other, "[" + other + "] [true] [Receipt]"},
		{all, shop, shop, "[" + shop + "] [true] [Receipt " + exposed + "]"},
		{all, shop, other, "[*] [] [Receipt " + exposed + "]"},
	} {
		c.g.want(200, "POST /", "", user, key+strconv.Itoa(i), "Origin: "+c.first)
		if header, _ := c.g.want(200, "POST /", "", user, key+strconv.Itoa(i), "Origin: "+c.retry); corsOf(header) != c.want+" [Accept, origin]" {
			t.Errorf("case %d: got %s, want %s", i, corsOf(header), c.want)
		}
	}
}

func TestParseOrigin(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"*": "*", "HTTPS://Shop.Example:443": shop, "http://[::1]:80": "http://[::1]", "http://localhost:443": "http://localhost:443",
		"capacitor://localhost": "capacitor://localhost",
	} {
		if got, err := ParseOrigin(text); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %s", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"": "scheme", "null": "scheme", "shop.example": "scheme", shop + "/": "slash", shop + "?": "scheme", shop + ":": "scheme",
		"https://u@shop.example": "scheme", "https://*.example": "wildcard", "https://bücher.example": "xn--", shop + ":65536": "65535",
	} {
		if got, err := ParseOrigin(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q (%v), want an error with %q", text, got, err, want)
		}
	}
}
