package codec

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// This file has the decoders and encoders of claims and results that were written by hand. They accept and write the same JSON
// as the tags of the types say.

const (
	// MaxWaitMs bounds waitMs.
	MaxWaitMs = 30_000
	// MaxBatch bounds the claims or operations of a batch.
	MaxBatch = 256
	// maxStoredHeaders bounds the fields of a record's headers.
	maxStoredHeaders = 64
)

var (
	claimFields      = []string{"scope", "key", "owner", "fingerprint", "ttlSeconds", "lockMs", "waitMs"}
	completionFields = []string{"scope", "key", "token", "status", "headers", "body", "ttlSeconds", "ifState"}
)

// NullBody is the body of a result without one.
var NullBody = []byte("null")

// Claim reads a claim. Whether it names a record is decided afterwards, because the key may come in a header.
func Claim(body []byte, maxTTLSeconds int64, c *types.Claim, ignored *IgnoredNames) *problem.Problem {
	*c = types.Claim{}
	return decodeFields(body, claimFields, ignored, func(d *decoder, name []byte) *problem.Problem { return d.claimField(c, name, maxTTLSeconds) })
}

// Claims reads a batch. Each claim must name its record: the Idempotency-Key header counts for none of them.
func Claims(body []byte, maxTTLSeconds int64, batch *types.ClaimBatch, ignored *IgnoredNames) *problem.Problem {
	batch.Records = nil
	p := decodeFields(body, []string{"records"}, ignored, func(d *decoder, name []byte) *problem.Problem {
		if string(name) != "records" {
			return notKnown
		}
		isNull, p := d.elements("records", MaxBatch, func(element string) *problem.Problem {
			c, p := d.claim(element, maxTTLSeconds)
			batch.Records = append(batch.Records, c)
			return p
		})
		if !isNull && p == nil && batch.Records == nil {
			p = d.invalid("records", "is empty")
		}
		return p
	})
	if p == nil && batch.Records == nil {
		p = problem.MissingField.New("records is missing")
	}
	return p
}

// claim reads one claim of a batch, whose name precedes those of its fields in a problem.
func (d *decoder) claim(element string, maxTTLSeconds int64) (c types.Claim, p *problem.Problem) {
	if p := d.expect(element, jsontext.KindBeginObject, "an object"); p != nil {
		return c, p
	}
	d.path = element + "."
	defer func() { d.path = "" }()
	p = d.fields(claimFields, func(d *decoder, name []byte) *problem.Problem { return d.claimField(&c, name, maxTTLSeconds) })
	switch {
	case p != nil:
	case d.unknownField != nil:
		p = d.unknownField // a field that seems to be missing may be misspelt
	case c.Scope == "":
		p = problem.MissingField.New("%sscope is missing", d.path)
	case c.Key == "":
		p = problem.MissingField.New("%skey is missing", d.path)
	}
	return c, p
}

func (d *decoder) claimField(c *types.Claim, name []byte, maxTTLSeconds int64) *problem.Problem {
	switch string(name) {
	case "scope":
		return d.text(&c.Scope, "scope", fsm.MaxScopeBytes)
	case "key":
		return d.text(&c.Key, "key", fsm.MaxKeyBytes)
	case "owner":
		return d.text(&c.Owner, "owner", fsm.MaxOwnerBytes)
	case "fingerprint":
		return d.text(&c.Fingerprint, "fingerprint", fsm.MaxFingerprintBytes)
	case "ttlSeconds":
		return d.integer(&c.TTLSeconds, "ttlSeconds", 1, maxTTLSeconds)
	case "lockMs":
		if isNull, p := d.null(); isNull || p != nil {
			return p
		}
		c.LockMs = new(int64)
		p := d.integer(c.LockMs, "lockMs", 0, fsm.MaxLeaseMs)
		if p == nil && !ValidLease(*c.LockMs) {
			p = d.invalid("lockMs", LeaseFault)
		}
		return p
	case "waitMs":
		return d.integer(&c.WaitMs, "waitMs", 0, MaxWaitMs)
	default:
		return notKnown
	}
}

func ValidLease(ms int64) bool {
	return ms == fsm.NeverMs || ms >= fsm.MinLeaseMs && ms <= fsm.MaxLeaseMs
}

// LeaseFault says what is wrong with lockMs.
var LeaseFault = "is neither 0 nor between " + strconv.Itoa(fsm.MinLeaseMs) + " and " + strconv.Itoa(fsm.MaxLeaseMs)

// Completion reads a result. Headers and Body are slices of body.
func Completion(body []byte, maxTTLSeconds int64, maxBodyBytes int, c *types.Completion, ignored *IgnoredNames) *problem.Problem {
	var unknown []byte
	p := decodeFields(body, completionFields, ignored, func(d *decoder, name []byte) *problem.Problem {
		switch string(name) {
		case "scope":
			return d.text(&c.Scope, "scope", fsm.MaxScopeBytes)
		case "key":
			return d.text(&c.Key, "key", fsm.MaxKeyBytes)
		case "token":
			return d.checked(&c.Token, "token", tokenFault)
		case "status":
			return d.integer(&c.Status, "status", fsm.MinStatus, fsm.MaxStatus)
		case "headers":
			return d.storedHeaders(&c.Headers)
		case "body":
			return d.storedBody(&c.Body)
		case "ttlSeconds":
			return d.integer(&c.TTLSeconds, "ttlSeconds", 1, maxTTLSeconds)
		case "ifState":
			p := d.checked(&c.IfState, "ifState", ifStateFault)
			c.IfState, _ = input.Choice(c.IfState, uncompleted...)
			return p
		default:
			if slices.Contains(claimFields, string(name)) { // clients add the result to the object of their claim
				return d.skip()
			}
			unknown = name
			return notKnown
		}
	})
	if p == nil && unknown != nil && c.Body == nil && c.Headers == nil && c.Status == 0 {
		// The field may be the result, and every retry would get null in its place.
		return unknownName("field", "", string(unknown), "send the result as `body`, which may be null")
	}
	if p != nil {
		return p
	}
	return checkBodySize(c, maxBodyBytes) // the headers may follow the body
}

var uncompleted = []string{"absent", "locked", "lapsed"}

// ifStateFault refuses a state in which a record cannot be completed.
func ifStateFault(s string) string {
	if _, ok := input.Choice(s, uncompleted...); !ok {
		return "is none of absent, locked, lapsed"
	}
	return ""
}

func TokenText(t fsm.Token) string {
	var text [2 * len(t)]byte
	hex.Encode(text[:], t[:])
	return string(text[:])
}

// ParseToken returns the zero token if the text is none.
func ParseToken(text string) (t fsm.Token) {
	if len(text) == hex.EncodedLen(len(t)) {
		if _, err := hex.Decode(t[:], []byte(text)); err != nil {
			return fsm.Token{}
		}
	}
	return t
}

// tokenFault says what is wrong with the token of a lock; "" if nothing.
func tokenFault(text string) string {
	if ParseToken(text).IsZero() {
		return "is not a token as a claim returns it, 32 hexadecimal digits"
	}
	return ""
}

// storedBody reads any value as it was written. A null is a result as good as any other.
func (d *decoder) storedBody(dst *json.RawMessage) *problem.Problem {
	raw, p := d.verbatim()
	if p != nil {
		return p
	}
	if raw == nil {
		raw = NullBody
	}
	*dst = raw
	return nil
}

// storedHeaders reads an object of strings and arrays of strings, and keeps it as it was written.
func (d *decoder) storedHeaders(dst *json.RawMessage) *problem.Problem {
	raw, p := d.value("headers", jsontext.KindBeginObject, "an object")
	if raw == nil || p != nil {
		return p
	}
	if len(raw) > fsm.MaxHeadersBytes {
		return d.invalid("headers", "is larger than "+strconv.Itoa(fsm.MaxHeadersBytes)+" bytes")
	}
	count := 0
	p = decodeObject(raw, func(d *decoder, name []byte) *problem.Problem {
		if count++; count > maxStoredHeaders {
			return d.invalid("headers", "has more than "+strconv.Itoa(maxStoredHeaders)+" fields")
		}
		return d.storedHeader(name)
	})
	*dst = json.RawMessage(raw[:len(raw):len(raw)])
	return p
}

func (d *decoder) storedHeader(name []byte) *problem.Problem {
	var err error
	last := jsontext.KindString
	if d.json.PeekKind() == jsontext.KindBeginArray {
		last = jsontext.KindEndArray
		_, err = d.json.ReadToken()
		for err == nil && d.json.PeekKind() == jsontext.KindString {
			err = d.json.SkipValue()
		}
	}
	if err == nil && d.json.PeekKind() != last {
		return d.invalid("headers."+string(name), "is neither a string nor an array of strings")
	}
	if err == nil {
		_, err = d.json.ReadToken()
	}
	return d.syntax(err)
}

var recordNames = NewBinding(reflect.TypeFor[types.RecordName]())

// RecordName reads which record to delete from the body, from the URL's raw query, or from both if they agree.
func RecordName(body []byte, rawQuery string, name *types.RecordName, ignored *IgnoredNames) *problem.Problem {
	var query types.RecordName
	if p := recordNames.ReadQuery(rawQuery, reflect.ValueOf(&query).Elem()); p != nil {
		return p
	}
	if p := recordNames.Read(body, reflect.ValueOf(name).Elem(), ignored); p != nil {
		return p
	}
	return cmp.Or(agree(&name.Scope, query.Scope, "scope"), agree(&name.Key, query.Key, "key"), agree(&name.IfState, query.IfState, "ifState"))
}

// agree fills a field of the body from the URL, unless they contradict each other.
func agree(body *string, query, name string) *problem.Problem {
	switch {
	case *body == "":
		*body = query
	case query != "" && query != *body:
		return problem.InvalidField.New("%s in the body differs from the query", name)
	}
	return nil
}

// The encoders write the fields in the documented order: those of the public reference come first.

func AppendClaimResult(b []byte, r *types.ClaimResult) []byte {
	b = AppendBoolField(append(b, '{'), "cached", r.Cached)
	if r.Cached {
		return append(appendRecord(b, r.Record), '}')
	}
	b = AppendBoolField(b, "locked", r.Locked)
	if r.Locked {
		b = append(append(append(b, `,"token":"`...), r.Token...), '"') // hexadecimal digits need no escapes
		b = appendIntField(b, "fence", int64(r.Fence))
		b = appendIntField(b, "leaseMs", r.LeaseMs)
		if r.Takeover != nil {
			b = AppendBoolField(b, "takeover", *r.Takeover)
		}
		if r.Takeovers != nil {
			b = appendIntField(b, "takeovers", *r.Takeovers)
		}
		if !r.EarlierAttemptAt.IsZero() {
			b = appendTimeField(b, "earlierAttemptAt", r.EarlierAttemptAt.UnixMilli())
		}
		if r.SoleOwner {
			b = append(b, `,"soleOwner":true`...)
		}
		if r.EarlierDeclined != nil {
			b = AppendBoolField(b, "earlierDeclined", *r.EarlierDeclined)
		}
	} else {
		b = appendIntField(b, "retryAfterMs", r.RetryAfterMs)
		b = appendLeaseRemaining(b, r.LeaseRemainingMs)
	}
	return append(appendFingerprint(b, r.Fingerprint), '}')
}

func AppendClaimResults(b []byte, batch *types.ClaimBatchResult) []byte {
	b = append(b, `{"results":[`...)
	for i := range batch.Results {
		r := &batch.Results[i]
		b = AppendName(b, "")
		if r.Problem != nil {
			b = AppendJSON(b, r.Problem)
		} else {
			b = AppendClaimResult(b, &r.ClaimResult)
		}
	}
	return append(b, `]}`...)
}

// appendRecord writes a saved result. Headers and Body were checked when they were saved, and keep their bytes.
func appendRecord(b []byte, r *types.Record) []byte {
	b = appendIntField(append(AppendName(b, "record"), '{'), "status", r.Status)
	b = append(AppendName(b, "headers"), r.Headers...)
	b = append(AppendName(b, "body"), r.Body...)
	b = appendTimeField(b, "createdAt", r.CreatedAt.UnixMilli())
	b = appendTimeField(b, "expiresAt", r.ExpiresAt.UnixMilli())
	return append(appendFingerprint(b, r.Fingerprint), '}')
}

func appendFingerprint(b []byte, fingerprint string) []byte {
	if fingerprint == "" {
		return b
	}
	return appendStringField(b, "fingerprint", fingerprint)
}

// appendLeaseRemaining leaves the field out for a lock that no client can take over.
func appendLeaseRemaining(b []byte, ms int64) []byte {
	if ms == fsm.NeverMs {
		return b
	}
	return appendIntField(b, "leaseRemainingMs", ms)
}

func AppendRecordState(b []byte, s *types.RecordState) []byte {
	b = AppendBoolField(append(b, '{'), "cached", s.Cached)
	if s.Cached {
		b = appendRecord(b, s.Record)
	}
	b = appendStringField(b, "state", s.State)
	b = appendFingerprint(b, s.Fingerprint)
	if s.Owner != "" {
		b = appendStringField(b, "owner", s.Owner)
	}
	if s.Fence != 0 {
		b = strconv.AppendUint(append(b, `,"fence":`...), s.Fence, 10)
	}
	if s.Takeovers != nil {
		b = strconv.AppendInt(append(b, `,"takeovers":`...), *s.Takeovers, 10)
	}
	b = appendLeaseRemaining(b, s.LeaseRemainingMs)
	if !s.ExpiresAt.IsZero() {
		b = appendTimeField(b, "expiresAt", s.ExpiresAt.UnixMilli())
	}
	if s.EarlierHolder != nil {
		b = AppendJSON(AppendName(b, "earlierHolder"), s.EarlierHolder)
	}
	return append(b, '}')
}

func AppendCompleted(b []byte, c *types.Completed) []byte {
	b = appendTimeField(append(b, `{"ok":true`...), "expiresAt", c.ExpiresAt.UnixMilli())
	return append(b, '}')
}
