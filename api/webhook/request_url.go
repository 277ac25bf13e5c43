package webhook

import (
	"net/url"
	"strings"
)

// beforeQuery returns a URL without its query.
func beforeQuery(u string) string {
	base, _, _ := strings.Cut(u, "?")
	return base
}

// portVariants returns the URLs that a provider may have signed, because a proxy in front of us may have added or removed
// the port. The first variant is u itself. If u has a port, the second variant lacks it. Otherwise the second variant has
// the default port of u's scheme.
func portVariants(u string) []string {
	variants := []string{u}
	parsed, err := url.Parse(u)
	if err != nil || parsed.Host == "" {
		return variants
	}
	scheme, rest, _ := strings.Cut(u, "://")
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	authority := rest[:end]
	tail := rest[end:]
	if port := parsed.Port(); port != "" {
		return append(variants, scheme+"://"+strings.TrimSuffix(authority, ":"+port)+tail)
	}
	switch parsed.Scheme {
	case "https":
		return append(variants, scheme+"://"+authority+":443"+tail)
	case "http":
		return append(variants, scheme+"://"+authority+":80"+tail)
	}
	return variants
}
