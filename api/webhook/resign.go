package webhook

import (
	"cmp"
	"crypto/rand"
	"errors"
	"strings"
)

// These are the reasons why a source's deliveries cannot be signed afresh.
var (
	errSignsPrivately = errors.New("signs with a private key, which only the provider has")
	errSignsNoTime    = errors.New("signs no time, so its own signature does not expire")
	errSignsNothing   = errors.New("signs nothing; if your service checks the token, send it as a custom header")
)

// resigner signs a request afresh. id is the provider's id of the event.
type resigner func(r *Request, secret, id string) error

// resignerOf returns the resigner for a source, or the reason why there is none.
func resignerOf(s Source) (resigner, error) {
	p := lookup[s.Provider]
	switch {
	case p == nil || !p.CanTest():
		return nil, errSignsPrivately
	case s.Token != nil || p.token != nil || p.Name == "msgraph":
		return nil, errSignsNothing
	}

	var c *scheme
	switch p.Name {
	case "generic":
		c, _ = genericSchemeOf(s) // invalid options leave it nil
	case "standardwebhooks":
		c = svixHMAC
	case "hubspot":
		return resignHubSpot, nil
	case "linear":
		return resignLinear, nil
	case "mailgun":
		return resignMailgun, nil
	case "gitlab":
		return checkGitLabKey, nil
	default:
		c = cmp.Or(p.schemes...)
	}
	if c == nil || !c.timed() {
		return nil, errSignsNoTime
	}
	return func(r *Request, secret, id string) error {
		return c.signRequest(r, secret, cmp.Or(r.header(c.idHeader), id))
	}, nil
}

// CheckResign returns the reason why [Resign] does not work for a source, as a phrase that follows the provider's name.
func CheckResign(s Source) error {
	_, err := resignerOf(s)
	return err
}

// SignsURL reports whether the source's signatures cover the URL of a request.
func SignsURL(s Source) bool {
	if s.HMAC != nil {
		return strings.Contains(s.HMAC.Signed, "{url}")
	}
	p := lookup[s.Provider]
	return p != nil && p.NeedsURL
}

// Resign signs a request as the source's provider would at r.ReceivedAt, but with the given secret. It changes r.Header, and it
// replaces r.Body if the provider signs a time in the body. id is the provider's id of the event. s.Secrets is not used.
//
// Some providers sign in the header webhook-signature, which a delivery has anyway. Resign then returns standardKey, with which the
// caller must add a signature to that header.
func Resign(s Source, r *Request, secret, id string) (standardKey []byte, err error) {
	sign, err := resignerOf(s)
	if err != nil {
		return nil, err
	}
	if err := sign(r, secret, id); err != nil {
		return nil, err
	}
	if name := lookup[s.Provider].Name; name == "standardwebhooks" || name == "gitlab" {
		return base64Key(secret)
	}
	return nil, nil
}

// checkGitLabKey changes nothing, because GitLab signs only in webhook-signature.
func checkGitLabKey(_ *Request, secret, _ string) error {
	_, err := gitlabKey(secret)
	return err
}

func resignHubSpot(r *Request, secret, id string) error {
	r.URL = hubspotUnescape.Replace(r.URL)
	return hubspotV3.signRequest(r, secret, id)
}

func resignLinear(r *Request, secret, id string) error {
	now := unixMillis.format(r.ReceivedAt)
	if o := fieldsOf(r.Body); o != nil {
		o["webhookTimestamp"] = []byte(now)
		r.Body = o.encode()
	}
	r.setHeader("Linear-Timestamp", now)
	return linearScheme.signRequest(r, secret, id)
}

// resignMailgun makes a new token each time, because Mailgun advises receivers to refuse a token that they have seen.
func resignMailgun(r *Request, secret, _ string) error {
	if fieldsOf(r.Body) == nil {
		return nil
	}
	return signMailgunTest(r, secret, strings.ToLower(rand.Text() + rand.Text())[:50])
}
