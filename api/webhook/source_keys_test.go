package webhook

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestSharesKey(t *testing.T) {
	t.Parallel()
	hexKeyed := Source{Provider: "generic", HMAC: &HMAC{Header: "Sig", Key: "hex"}}
	for _, c := range []struct {
		source Source
		a, b   string
		want   bool
	}{
		{Source{Provider: "github"}, "abc", "abc", true},
		{Source{Provider: "github"}, "abc", ` "abc"`, true},
		{Source{Provider: "github"}, "abc", "ABC", false},
		{Source{Provider: "github"}, "", "", false},
		{Source{Provider: "stripe"}, "whsec_QUJDRA==", "QUJDRA", false},
		{Source{Provider: "standardwebhooks"}, "whsec_QUJDRA==", "QUJDRA", true},
		{Source{Provider: "standardwebhooks"}, "whsec_QUJDRA==", "whsec_QUJDRQ==", false},
		{Source{Provider: "standardwebhooks"}, "whpk_QUJDRA==", "whpk_QUJDRQ==", false},
		{Source{Provider: "adyen"}, "00ff", "00FF", true},
		{Source{Provider: "meta"}, "app|token1", "app|token2", true},
		{Source{Provider: "meta"}, "app1|token", "app2|token", false},
		{Source{Provider: "braintree"}, "private", "public|private", true},
		{Source{Provider: "generic"}, "00ff", "00FF", false},
		{hexKeyed, "00ff", "00FF", true},
	} {
		assert.Equal(t, c.source.Provider+": "+c.a+" and "+c.b, c.source.SharesKey(c.a, c.b), c.want)
	}
}
