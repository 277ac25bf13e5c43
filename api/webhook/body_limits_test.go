package webhook

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestOpenFieldsAreBounded(t *testing.T) {
	t.Parallel()
	half := strings.Repeat(`"":0,`, maxOpenFields/2)
	for name, c := range map[string]struct {
		body    string
		refused bool
	}{
		"as many as allowed": {`{` + half + half[len(`"":0,`):] + `"a":":"}`, false},
		"nested":             {`{` + half + `"a":[{` + half + `"a":0}]}`, true},
		"side by side":       {`[{` + half + `"a":{}},{` + half + `"a":0}]`, false},
	} {
		if _, err := parseValue([]byte(c.body)); errors.Is(err, errTooManyFields) != c.refused || (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCheckSize(t *testing.T) {
	t.Parallel()
	for c, refused := range map[byte]bool{0: true, '\n': false, 'x': false} {
		if err := CheckSize(bytes.Repeat([]byte{c}, 6<<20)); errors.Is(err, ErrTooLarge) != refused {
			t.Errorf("%q: %v", c, err)
		}
	}
}

// TestUnsignedBodiesAreNotParsedWhole is not parallel, because it counts the allocations of the process.
func TestUnsignedBodiesAreNotParsedWhole(t *testing.T) {
	const items = 2_000
	var fields strings.Builder
	for i := range items {
		fmt.Fprintf(&fields, `"field%d":0,`, i)
	}
	const item = `{"NotificationRequestItem":{"clientState":"wrong"}}`
	array := "[" + strings.Repeat(item+",", items) + item + "]"
	for provider, body := range map[string]string{
		"adyen": `{"notificationItems":` + array + `}`, "msgraph": `{"value":` + array + `}`, "linear": `{` + fields.String() + `"a":0}`,
	} {
		source, r := Source{Provider: provider, Secrets: []string{"00ff"}}, Request{Body: []byte(body)}
		var err error
		n := testing.AllocsPerRun(1, func() { _, err = lookup[provider].verify(source, r) })
		if n > items/4 || !errors.Is(err, ErrInvalidSignature) {
			t.Errorf("%s: %g allocations, %v", provider, n, err)
		}
	}
}
