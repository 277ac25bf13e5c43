package webhook

import (
	"strings"
	"testing"
)

func TestSecretWarning(t *testing.T) {
	t.Parallel()
	// The first secret is right, and the others are wrong. # stands for 32 hexadecimal digits.
	examples := map[string]string{
		"adyen": "## #", "github": "# ghp_# github_pat_#", "gitlab": "whsec_# glpat-#", "hubspot": "# pat-eu1-#", "intercom": "# dG9rOm#",
		"linear": "lin_wh_# lin_api_# lin_oauth_#", "mailgun": "key-# pubkey-#", "meta": "#|token token|# EAA#|token",
		"paddle": "pdl_ntfset_# ntfset_# pdl_live_apikey_#", "razorpay": "# rzp_test_#", "shopify": "shpss_# shpat_#", "slack": "# xoxb-#",
		"square": "EAAA# EAAA## sq0csp-# sandbox-sq0idb-#", "standardwebhooks": "whpk_# #", "stripe": "whsec_# sk_live_# pk_test_# we_#",
		"twilio": "# AC# SK#",
	}
	if len(examples) != len(secretShapes) || SecretWarning("generic", "sk_live_1") != "" {
		t.Error("a provider without examples has a shape")
	}
	digits := strings.Repeat("0a", 16)
	for provider, secrets := range examples {
		for i, secret := range strings.Fields(strings.ReplaceAll(secrets, "#", digits)) {
			for _, pasted := range []string{secret, ` "` + secret + `" `} {
				if got := SecretWarning(provider, pasted); (got == "") != (i == 0) || strings.Contains(got, digits) {
					t.Errorf("%s, %s: %q", provider, pasted, got)
				}
			}
		}
	}
}
