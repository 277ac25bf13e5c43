package redact

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// redactedXML redacts a document in the form in which the gateway stores it: as a JSON string.
func redactedXML(t *testing.T, document string) string {
	t.Helper()
	return unquote([]byte(redacted(t, string(quote(document)))))
}

const markedNotification = `<?xml version="1.0" encoding="UTF-8"?>
<notification>
  <kind>subscription_charged_successfully</kind>
  <subject><transaction>
    <amount>49.00</amount>
    <customer><first-name>Ann</first-name><email>‹ann@example.com›</email><phone>‹555 0123›</phone><fax nil="true"/></customer>
    <billing><street-address>‹1 Main St›</street-address><postal-code>60622</postal-code></billing>
    <credit-card>
      <token>‹7fk2xq›</token><last-4>1881</last-4><expiration-month type="integer">‹12›</expiration-month>
      <image-url>https://assets.example/visa.png?environment=sandbox&amp;size=2</image-url>
    </credit-card>
  </transaction></subject>
</notification>
`

// markedDocuments have ‹marks› around the parts that must be replaced.
var markedDocuments = map[string]string{
	"Braintree":           markedNotification,
	"other bytes":         "\ufeff <a  b = 'x&#65;' >\r\n<c/><!-- note --><?go on?><d><![CDATA[<&]]>&apos;</d><pin>‹1›</pin ></a>\n",
	"other encoding":      `<?xml version="1.0" encoding="ISO-8859-1"?><a><city>Köln</city><pin>‹1›</pin></a>`,
	"parent":              `<a><card><number>‹1›</number></card><order><number>2</number></order></a>`,
	"prefixes":            `<p:card xmlns:p="urn:p" xmlns:token="urn:t"><p:number>‹1›</p:number><a><api:key>‹2›</api:key></a></p:card>`,
	"subtree":             `<credentials> <a><b c="‹1›">‹2›</b></a> <d/><e></e> <!--‹3›--></credentials>`,
	"address":             `<a><address>‹1 Main St›</address><address><city>Rome</city><geo lat="‹1.5›"/></address><lat>2</lat></a>`,
	"attributes":          `<card id='say "hi"' number = '‹1›' note="‹ann&#64;example.com›" pin="" a=">" cvv="‹2›"/>`,
	"type of a secret":    `<phone type="‹555 0123›" nil="‹555 0123›"/>`,
	"CDATA":               `<a><token>‹<![CDATA[x</token>]]>›</token><b>‹<![CDATA[ann@example.com]]>›</b></a>`,
	"entities":            `<a>‹ann&#x40;example&#46;com›</a>`,
	"split text":          `<a><b>‹4242 4242 <![CDATA[4242]]><!-- --> 4242›</b><c>‹ann@<?x?>example.com›</c></a>`,
	"joined text":         `‹<a>1<![CDATA[4242424242424242]]>1111</a>›`,
	"mixed content":       `<a><b>‹my <pin>1</pin> is <i>new</i>›</b><c>this <i>stays</i></c></a>`,
	"nested mixed":        `<p>‹Ann <b>at <i>ann@example.com</i></b>›</p>`,
	"link in a text":      `<p>‹Ann <a href="mailto:ann@example.com">wrote</a>›</p>`,
	"repaired":            "<a><b>?token=‹\x00›</b><c>‹ann&#x40;example&#46;com›</c></a>",
	"around a child":      `<a>‹4242 4242<i>x</i>4242 4242›</a>`,
	"rest of a key":       `<a>‹-----BEGIN PRIVATE KEY-----<br/>MIIE<i>vQ</i>›</a>`,
	"mixed secret":        `<password>‹a<b>c</b>d›</password>`,
	"indented phone":      "<a>‹\n  +14155552671\n›</a>",
	"comments":            `<!--‹ ann@example.com ›--><a><!--‹ <token>x</token> ›--><!--‹ann&#64;example.com›--><!--‹?key=1›--></a>`,
	"instructions":        `<a><?app ‹password="x"›?><?password ‹x›?></a>`,
	"parameters":          `<a href="/?a=1&amp;key=‹x›">/?token=‹x›&amp;b=2</a>`,
	"empty parameters":    `<a><b><![CDATA[/?token=]]></b><!-- /?code=--></a>`,
	"JSON in an element":  `<a>{"pin":"‹1›","n":2}</a>`,
	"HTML in an element":  `<a>‹<![CDATA[<p><b>Ann</b><i>ann@example.com</i></p>]]>›</a>`,
	"sensitive name":      `‹<a><sk_live_abcdefgh12/></a>›`,
	"truncated":           `<a><b>Ann</b><email>‹ann@example.com</email><token>x›`,
	"truncated, harmless": `<a><b>Ann</b><c`,
	"wrong end tag":       `<a><token>‹x</b><b>ann@example.com</token></a>›`,
	"text after the root": `<a>Ann</a> pin: ‹1 for order 7›`,
	"two roots":           `<a>Ann</a><pin>‹1</pin>›`,
	"own entities":        `<!DOCTYPE a [<!ENTITY e "x">]><a><b>‹ann@example.com</b></a>›`,
}

func TestXML(t *testing.T) {
	t.Parallel()
	for name, document := range markedDocuments {
		before, after := beforeAndAfter(document)
		assert.Equal(t, name, redactedXML(t, before), after)
	}
}

func TestNamedXMLParameters(t *testing.T) {
	t.Parallel()
	for name, document := range map[string]string{
		"text":             `<a><parameter name="password">‹x›</parameter><parameter name="to">‹ann@example.com›</parameter></a>`,
		"spellings":        `<a xmlns:p="urn:p"><p Name="PIN">‹1›</p><p p:NAME="Card Number">‹2›</p><p name="pass&#119;ord">‹3›</p></a>`,
		"key":              `<a><entry key="api_key">‹x›</entry><entry key="city">Rome</entry></a>`,
		"value attribute":  `<a><p name="password" value="‹x›"/><p Value="‹x›" name="pin"/><meta name="csrf-token" content="‹x›"/></a>`,
		"other attributes": `<p id="7" name="password" type="string" defaultValue="‹x›" cvv="‹1›">‹x›</p>`,
		"nested content":   `<a><p name="credentials"> <user>‹ann›</user><list><b c="‹1›">‹<![CDATA[2]]>›</b></list><!--‹3›--></p></a>`,
		"parent's tag":     `<a><card><p name="number">‹1›</p></card><order><p name="number">2</p></order></a>`,
		"parent's name":    `<a><group name="card"><p name="number">‹1›</p><number>‹2›</number><brand>visa</brand></group></a>`,
		"tag and name":     `<a><card name="Visa"><number>‹1›</number></card><password name="‹city›">‹x›</password></a>`,
		"address":          `<a><p name="address">‹1 Main St›</p><p name="address"><value>‹1 Main St›</value><lat>‹1›</lat><zip>2</zip></p></a>`,
		"name in a child":  `<member><name> password </name><id>7</id><value><string>‹x›</string></value></member>`,
		"list of pairs":    `<dict><key>pin</key><string>‹1›</string><key>city</key><string>Rome</string></dict>`,
		"harmless names":   `<a><p name="city" value="Rome">Rome</p><p name="">1</p><p><name>city</name><value>Rome</value></p></a>`,
		"neighbors":        `<a><p name="pin"/><value>1</value><p><name>pin</name></p><p><value>2</value></p></a>`,
		"product":          `<a><item name="Smart Phone" price="12"/><item><name>Smart Phone</name><price>12</price></item></a>`,
		"title":            `<a><item name="Frying Pan"><price>12</price></item><p name="Your PIN"><value>‹1›</value></p></a>`,
		"secret's title":   `<a><p name="Admin Password"><item>‹x›</item></p><p name="Secret Garden"><price>12</price></p></a>`,
		"longer tags":      `<a><p><ParameterName>pin</ParameterName><ParameterValue>‹1›</ParameterValue></p><p field-name="pin">‹2›</p></a>`,
		"person":           `<customer lastName="Pan"><id>7</id></customer>`,
		"key and caption":  `<setting><key>password</key><name>Login</name><value>‹x›</value></setting>`,
		"masked key":       `<a><api name="card" key="‹x›"><number>‹1›</number></api><api><name>pin</name><key>‹x›</key><v>‹2›</v></api></a>`,
		"namespace":        `<a xmlns:name="urn:secret" xmlns:key="urn:token">1</a>`,
		"masked name":      `<a><p name="‹secret@example.com›">1</p><p name="/?secret=‹x›">‹2›</p></a>`,
	} {
		before, after := beforeAndAfter(document)
		assert.Equal(t, name, redactedXML(t, before), after)
	}
}

func TestXMLIsBounded(t *testing.T) {
	t.Parallel()
	nested := func(levels int) string { return strings.Repeat("<a>x", levels) + strings.Repeat("</a>", levels) }
	assert.Equal(t, "at the depth limit", redactedXML(t, nested(maxDepth)), nested(maxDepth))
	assert.Equal(t, "one level more", redactedXML(t, nested(maxDepth+1)), Redacted)
	assert.Equal(t, "far deeper", redactedXML(t, nested(100_000)), Redacted)

	growing := "<a><pin>1</pin>" + strings.Repeat(" ", maxTextBytes-20) + "</a>"
	assert.Equal(t, "a document that grows beyond the limit is replaced", redactedXML(t, growing) == Redacted, true)
}

// twinWriter writes the same random tree as XML and as JSON. Each value contains an id, which appears nowhere else.
type twinWriter struct {
	random *rand.Rand
	ids    []string
}

func (w *twinWriter) pick(among ...string) string { return among[w.random.IntN(len(among))] }

func (w *twinWriter) name() string {
	return w.pick("a", "note", "order", "card", "number", "token", "e-mail", "address", "addresses", "line1", "lat", "api", "key")
}

func (w *twinWriter) value() string {
	id := fmt.Sprintf("id%dz", len(w.ids))
	w.ids = append(w.ids, id)
	return w.pick(id, id, id+" <&> ]]", "/?token="+id, "/?page="+id, `{"pin":"`+id+`"}`, id+" "+w.pick(sensitiveValues...))
}

// text writes a value in pieces, each in one of the ways that XML allows.
func (w *twinWriter) text(value string) string {
	var out strings.Builder
	for rest := []rune(value); len(rest) > 0; {
		length := 1 + w.random.IntN(len(rest))
		piece := string(rest[:length])
		references := ""
		for _, r := range piece {
			references += fmt.Sprintf("&#%d;", r)
		}
		escaped := html.EscapeString(piece)
		out.WriteString(w.pick(escaped, escaped+"<!-- -->", escaped+"<?x?>", references, "<![CDATA["+piece+"]]>"))
		rest = rest[length:]
	}
	return out.String()
}

// element returns an element, and the same data as a JSON field.
func (w *twinWriter) element(levels int) (asXML, asJSON string) {
	name := w.name()
	if levels == 0 || w.random.IntN(3) == 0 {
		value := w.value()
		return fmt.Sprintf("<%s>%s</%[1]s>", name, w.text(value)), fmt.Sprintf("%q:%s", name, quote(value))
	}
	attribute := w.name()
	value := w.value()
	asXML = fmt.Sprintf(`<%s %s="%s">`, name, attribute, html.EscapeString(value))
	asJSON = fmt.Sprintf("%q:{%q:%s", name, attribute, quote(value))
	for range 1 + w.random.IntN(3) {
		childXML, childJSON := w.element(levels - 1)
		asXML += "\n" + childXML
		asJSON += "," + childJSON
	}
	return asXML + "</" + name + ">", asJSON + "}"
}

// valuesOf returns the attribute values and texts of a document, as an XML parser reads them.
func valuesOf(t *testing.T, document string) string {
	t.Helper()
	var values strings.Builder
	in := xml.NewDecoder(strings.NewReader(document))
	for {
		token, err := in.Token()
		if errors.Is(err, io.EOF) {
			return values.String()
		}
		if err != nil {
			t.Fatalf("%s: %v", document, err)
		}
		switch token := token.(type) {
		case xml.StartElement:
			fmt.Fprint(&values, token.Attr)
		case xml.CharData:
			values.Write(token)
		}
	}
}

// TestXMLFollowsTheRulesForJSON checks that XML shows a value exactly if JSON does. A truncated document must be
// redacted as unparsed text.
func TestXMLFollowsTheRulesForJSON(t *testing.T) {
	t.Parallel()
	for seed := range uint64(500) {
		w := twinWriter{random: rand.New(rand.NewPCG(seed, 0))}
		document, field := w.element(3)
		got := redactedXML(t, document)
		inXML := valuesOf(t, got)
		inJSON := redacted(t, "{"+field+"}")
		for _, id := range w.ids {
			if strings.Contains(inXML, id) != strings.Contains(inJSON, id) {
				t.Fatalf("seed %d: only one format shows %s:\n%s\n%s\n%s", seed, id, document, got, inJSON)
			}
		}

		truncated := strings.ToValidUTF8(document[:w.random.IntN(len(document))], "")
		checkTruncated(t, truncated, w.ids)
	}
}

// sensitiveTag matches the start tags of a twinWriter that are sensitive wherever they are.
var sensitiveTag = regexp.MustCompile(`<(?:token|e-mail|address|line1)[ >]`)

// checkTruncated checks that a truncated document keeps its first tag, and shows no id after a sensitive tag.
func checkTruncated(t *testing.T, document string, ids []string) {
	t.Helper()
	got := redactedXML(t, document)
	assert.Equal(t, got+" is sensitive", isSensitive(got), false)
	firstTag, _, _ := strings.Cut(document, " ")
	firstTag, _, _ = strings.Cut(firstTag, ">")
	assert.Equal(t, got+" begins with "+firstTag, strings.HasPrefix(got, firstTag), true)

	tag := sensitiveTag.FindStringIndex(document)
	if tag == nil {
		return
	}
	for _, id := range ids {
		if strings.Contains(document[tag[1]:], id) {
			assert.Lacks(t, document, got, id)
		}
	}
}

// FuzzXML checks that no result contains a sensitive value, that a well-formed document stays well-formed, and that an email
// address is never revealed, wherever it is. In a well-formed document, neither is the text beside the address.
func FuzzXML(f *testing.F) {
	for _, document := range markedDocuments {
		before, _ := beforeAndAfter(document)
		f.Add(before, uint(strings.LastIndex(before, "</")))
	}
	f.Fuzz(func(t *testing.T, document string, at uint) {
		document = "<" + strings.TrimPrefix(strings.ToValidUTF8(document, ""), "<")
		got := redactedXML(t, document)
		assert.Equal(t, got+" is sensitive", isSensitive(got), false)
		if _, err := redactXML(document); err == nil && got != Redacted {
			_, err = redactXML(got)
			assert.Must(t, err)
		}

		if strings.Contains(document, "canary") {
			return
		}
		cut := 1 + at%uint(len(document))
		note := "<note>canary ann@example.com</note>"
		if _, err := redactXML(document[:cut] + note + document[cut:]); err != nil {
			note = "<note>ann.canary@example.com</note>"
		}
		document = document[:cut] + note + document[cut:]
		payload, err := json.Marshal(document)
		assert.Must(t, err)
		if got := redacted(t, string(payload)); strings.Contains(got, "canary") {
			t.Fatalf("%s became %s", document, got)
		}
	})
}
