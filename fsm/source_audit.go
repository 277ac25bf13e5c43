package fsm

import (
	"slices"
	"strconv"
	"strings"
)

// sourceFields returns the fields of a source for the audit log. They contain the ids of secrets, never the secrets.
func sourceFields(d *Directory, s *Source) []field {
	if s == nil {
		return nil
	}
	var secrets, delays []string
	for _, secret := range s.Secrets {
		secrets = append(secrets, secret.PublicID)
	}
	for _, ms := range s.RetryDelaysMs {
		delays = append(delays, strconv.FormatInt(ms, 10))
	}
	tenant := d.Tenant(s.Tenant).PublicID
	fields := []field{
		{"tenant", tenant},
		{"provider", s.Provider},
		{"name", s.Name},
		{"callbackUrl", d.urlText(tenant, s.CallbackURL)},
		{"disabled", strconv.FormatBool(s.Disabled)},
		{"disabledReason", s.DisabledReason},
		{"options", d.optionsText(tenant, string(s.Options))},
		{"secrets", shortText(strings.Join(secrets, " "))},
		{"signingSecret", sealedText(s.SigningSecret)},
		{"previousSigningSecretEndsAt", instantText(s.Previous.EndsAtMs)},
		{"raw", strconv.FormatBool(s.Raw)},
		{"dedupeWindowMs", strconv.FormatInt(s.DedupeWindowMs, 10)},
		{"retryDelaysMs", strings.Join(delays, " ")},
		{"maxConcurrency", strconv.FormatInt(s.MaxConcurrency, 10)},
		{"maxPerSecond", strconv.FormatInt(s.MaxPerSecond, 10)},
		{"dedupe", s.Dedupe.String()},
		{"resignSecret", sealedText(s.ResignSecret)},
	}
	return slices.Concat(fields, destinationFields(s), routingFields(s))
}

// urlText returns a destination's URL for the audit log. The path and the query may contain a token, so a hash replaces them.
// The hash lets a change of the path alone leave an entry. Below Level18, only the query is replaced.
//
// The API rejects a URL with a user or a fragment. The function does without net/url, whose results may change with Go's version.
func (d *Directory) urlText(tenant, url string) string {
	if !d.HasLevel(Level18) {
		path, query, found := strings.Cut(url, "?")
		if found {
			path += "?" + sealedText(query)
		}
		return shortText(path)
	}

	scheme, rest, _ := strings.Cut(url, "://")
	hostEnd := strings.IndexAny(rest, "/?")
	if hostEnd < 0 || rest[hostEnd:] == "/" {
		return shortText(url)
	}
	return shortText(scheme + "://" + rest[:hostEnd] + "/" + d.hashAuditURL(tenant, rest[hostEnd:]))
}

// optionsText returns a source's options for the audit log. The option notificationUrl may contain a token, too. The state
// machine does not parse options, so from Level18 on, a hash replaces all options if one of them is a URL.
func (d *Directory) optionsText(tenant, options string) string {
	if d.HasLevel(Level18) && strings.Contains(options, "://") {
		return d.hashAuditURL(tenant, options)
	}
	return shortText(options)
}

// hashAuditURL returns a keyed hash, so that a reader of the audit log cannot check guesses at a token.
func (d *Directory) hashAuditURL(tenant, text string) string {
	return d.keyedHash("audit urls/"+tenant, text)
}
