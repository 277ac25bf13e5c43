package redact

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// markedTexts have ‹marks› around the parts that must be replaced.
var markedTexts = map[string]string{
	"harmless":          "unknown order: 2998",
	"error page":        "<h1>502 Bad Gateway</h1><style>p { margin: 0 }</style>",
	"handler's error":   "SyntaxError: Unexpected token: ‹< at line 1›",
	"password":          "login failed\nuser: ann\nPassword: ‹two words\norder: 7›",
	"with equals sign":  "login failed, password=‹two words›",
	"nothing to hide":   "enter your password:\n",
	"two words":         "bad API key: ‹abc›",
	"PHP":               "Array ( [user] => ann [pin] => ‹1 )›",
	"address":           "deliver to address: ‹1 Main St›",
	"credential":        "unknown key ‹sk_live_abcdefgh12 of ann›",
	"private key":       "cannot read ‹-----BEGIN PRIVATE KEY-----\nMIIE›",
	"database":          "cannot reach ‹postgres://ann:sesame@db/shop today›",
	"IBAN":              "pay to ‹DE89 3704 0044 0532 0130 00 today›",
	"phone number":      "‹+14155552671›",
	"truncated object":  `‹{ "account": {"number": "12345›`,
	"Python":            `cannot save ‹{'account': {'number': '12345'}}›`,
	"object in HTML":    `<pre>‹{&quot;account&quot;:{&quot;number&quot;:12345}}›`,
	"escaped object":    `body="‹{\n \"account\": {\n \"number\": 12345}}"›`,
	"email address":     "no customer '‹o'neil+a@example.com' for order 7›",
	"foreign address":   "no customer <‹åsa@exempel.se> for order 7›",
	"quoted local part": `no customer ‹"ann lee"@example.com today›`,
	"card":              "declined ‹4242 4242 4242 4242 12/27 123 for order 7›",
	"all of them":       "order 7: ‹4242424242424242 of ann@example.com, pin: 1›",

	"CSV":                  "Ann,‹ann@example.com,correcthorse7,078-05-1120\nBob,,hunter2\n›",
	"CSV with a card":      "Ann;‹378282246310005;12/27;1234;correcthorse7›",
	"row in an error":      "ERROR: null value in column\nFailing row contains (7, Ann, ‹ann@example.com, correcthorse7, null).›",
	"secret before it":     "correcthorse7,‹ann@example.com›",
	"address in a pair":    "id=7&user=‹ann@example.com correcthorse7›",
	"card in a pair":       "id=7&n=‹4242424242424242 123 correcthorse7›",
	"address after a form": "see /?to=‹bob@example.com›&page=2 for ‹ann@example.com correcthorse7›",
	"card ends a URL":      "POST /pay?card=‹4242424242424242 12/27 123›",
	"address ends a URL":   "Ann\thttps://a.example/u?to=‹ann@example.com\tcorrecthorse7›",

	"form":              "id=7&password=‹a%20b›&email=&to=‹Ann%40example.com›&api_key=‹sk_live_abcdefgh12›&user[pin]=‹1›&order=8",
	"encoded values":    "a=‹4242+4242+4242+4242›&b=‹%7B%22pin%22%3A1%7D›&next=‹/in?token=x›&type=card&number=3",
	"URL in a sentence": `see https://a.example/?token=‹x›&page=2 or <a href="/?pin=‹1›">this</a> for more`,
	"value with spaces": "user=ann&password=‹two words&order=8›",
	"value with quotes": `user=ann&password=‹"x"&order=8›`,
	"value with signs":  "password=‹a;b#c&d›",
	"beyond a field":    "auth=‹Bearer abcdefgh12 was sent›",

	"cXML": `<?xml version="1.0"?><!DOCTYPE cXML SYSTEM "cXML.dtd"><cXML payloadID="order-7"><Header>` +
		`<Credential ‹domain="DUNS"><Identity>1</Identity><SharedSecret>x</SharedSecret></Credential></Header></cXML>›`,
	"prefix":            `<!DOCTYPE a><a><w:Password ‹Type="text">x</w:Password></a>›`,
	"parent":            `<!DOCTYPE a><a><order><number>7</number></order><card> <number>‹1</number></card></a>›`,
	"name in attribute": `<!DOCTYPE a><a><p key="city" value="Rome"/><p key="pin"‹ value="1"/></a>›`,
	"name in child":     `<!DOCTYPE a><a><name>city</name><value>Rome</value><p><name>pin‹</name><value>1</value></p></a>›`,
	"value in a name":   `<!DOCTYPE a><a><p name=‹"password: x"/></a>›`,
	"attribute first":   `<!DOCTYPE a><a><p value="Rome" key="city"/>‹<p value="1" key="pin"/></a>›`,
	"child first":       `<!DOCTYPE a><a><p>‹<value>1</value> <name>pin</name></p></a>›`,

	"NDJSON":           "{\"id\":1,\"pin\":\"‹1›\"}\r\n\n{\"value\":\"‹x›\",\"name\":\"password\"}\n[\"‹ann@example.com›\",2]\n",
	"truncated NDJSON": "{\"id\":1,\"pin\":\"‹1›\"}\n‹{\"id\":2,\"pin\":\"2›",
	"card in NDJSON":   "‹{\"n\":4222222222222}›\n{\"id\":2}",
}

func TestUnparsedText(t *testing.T) {
	t.Parallel()
	for name, text := range markedTexts {
		before, after := beforeAndAfter(text)
		assert.Equal(t, name+" as a response", Text(before), after)
		assert.Equal(t, name+" as a payload", redactedXML(t, before), after)
	}
}

func TestTextInAField(t *testing.T) {
	t.Parallel()
	wantMarkedReplaced(t, map[string]string{
		"sensitive name":  `{"log":"login failed, password: ‹x›","n":1}`,
		"quoted object":   `{"log":"cannot save {\"password\":‹1›","n":1}`,
		"truncated JSON":  `{"log":"‹{\"pin\":1›","n":1}`,
		"XML":             `{"log":"<a><w:Password ‹Type='text'>x</w:Password></a>›","n":1}`,
		"URL":             `{"log":"see /?password=‹x›&page=2 now","n":1}`,
		"sensitive value": `{"to":«"Ann Lee <ann@example.com>"»,"n":1}`,
		"NDJSON":          `{"file":"‹{\"pin\":\"1\"}\n{\"n\":2}›"}`,
	})
}

func TestResponseInJSON(t *testing.T) {
	t.Parallel()
	for _, response := range []string{
		`{"error":"no","password":"‹x›"}`,
		`{"code":7,"error":"cannot save ‹{\"password\":\"x\"}›"}`,
		`{"errors":["Unexpected token: ‹<›","no customer ‹ann@example.com here›","no order: 7"]}`,
		`{"request":"‹{\"a\":1}›","pin: ‹1›":null}`,
	} {
		before, after := beforeAndAfter(response)
		assert.Equal(t, before, Text(before), after)
	}
}

// FuzzText checks that a text payload keeps no sensitive value, and that redacting it again changes nothing.
func FuzzText(f *testing.F) {
	for _, text := range markedTexts {
		before, _ := beforeAndAfter(text)
		f.Add(before)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := redactedXML(t, text)
		if !isJSONText(got) { // JSON has its own rules for numbers
			assert.Equal(t, got+" is sensitive", isSensitive(got), false)
		}
	})
}
