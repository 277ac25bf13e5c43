package clitest

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// Problem returns an error response of the API.
func Problem(status int, code string) string {
	return fmt.Sprintf(`{"title":"T","status":%d,"detail":"it cannot be","code":%q}`, status, code)
}

// FullJSON decodes the JSON object in text as a T, and encodes it again with all fields of T. That is the form in which a
// node sends the object, and in which --json prints it.
func FullJSON[T any](text string) string {
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		panic(err)
	}
	var b strings.Builder
	if err := (&cli.Terminal{Out: &b}).PrintJSON(v); err != nil {
		panic(err)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// These are two tenants and two API keys, as the API returns them.
const (
	ShopTenant = `{"id":"ten_1","slug":"shop","name":"The Shop","plan":"starter","status":"active","monthlyClaims":1000,` +
		`"payloadPolicy":"metadata_only","createdAt":"2026-11-23T10:00:00.000Z"}`
	DemoTenant = `{"id":"ten_2","slug":"demo","name":"","plan":"unlimited","status":"suspended","monthlyClaims":0,` +
		`"payloadPolicy":"redacted_payload","createdAt":"2026-11-23T11:00:00.000Z"}`

	keyOneFields = `{"id":"key_1","name":"checkout","hint":"x7Qz","scopes":["records:read","records:write"],` +
		`"createdAt":"2026-11-23T10:00:00.000Z","expiresAt":"2027-01-01T00:00:00.000Z"`
	keyOne     = keyOneFields + `,"lastUsedAt":"2026-11-24T10:00:00.000Z"}`
	KeyOneMade = keyOneFields + `,"secret":"ck_secret"}` // the response to creating keyOne

	KeyTwo = `{"id":"key_2","name":"","hint":"9aBc","scopes":["*"],"createdAt":"2026-11-23T10:05:00.000Z",` +
		`"revokedAt":"2026-11-23T11:00:00.000Z"}`
)

// CannedAnswers are responses about tenants and their API keys, for [NewAdminAPI].
var CannedAnswers = map[string]string{
	"POST /v1/admin/tenants":                     ShopTenant,
	"GET /v1/admin/tenants":                      `{"tenants":[` + ShopTenant + `,` + DemoTenant + `]}`,
	"POST /v1/admin/tenants/shop/keys":           KeyOneMade,
	"GET /v1/admin/tenants/shop/keys":            `{"keys":[` + keyOne + `,` + KeyTwo + `]}`,
	"GET /v1/admin/tenants/empty/keys":           `{"keys":[]}`,
	"DELETE /v1/admin/tenants/shop/keys/key_2":   KeyTwo,
	"DELETE /v1/admin/tenants/a%2Fb/keys/k%3Fx":  KeyTwo,
	"GET /v1/admin/tenants/full/keys":            `{"title":"Limit","status":429,"detail":"full","code":"limit_reached"}`,
	"GET /v1/admin/tenants/forbidden/keys":       `{"title":"Forbidden","status":403,"detail":"no","code":"forbidden"}`,
	"GET /v1/admin/tenants/taken/keys":           `{"title":"Conflict","status":409,"code":"conflict"}`,
	"GET /v1/admin/tenants/bad/keys":             `{"title":"Bad","status":400,"code":"invalid_field"}`,
	"GET /v1/admin/tenants/broken/keys":          `{"title":"Broken","status":500,"code":"internal"}`,
	"GET /v1/admin/tenants/%1B%5B31mred%1B/keys": `{"keys":[{"id":"\u001b[31mred","name":"a\nb","scopes":[]}]}`,
}
