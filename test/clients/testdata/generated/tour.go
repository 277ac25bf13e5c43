// This program calls the API through a generated client, and prints what it reads. Tour.java does the same.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

var (
	wrongToken = strings.Repeat("a", 32)
	ctx        = context.WithValue(context.Background(), api.ContextAccessToken, os.Getenv("SYLLECTA_API_KEY"))
	client     = connect()
	records    = client.RecordsAPI
)

func main() {
	fence := runJob()
	readError()
	runBatches()
	list(fence)
}

func connect() *api.APIClient {
	config := api.NewConfiguration()
	config.Servers[0].URL = os.Getenv("SYLLECTA_SERVER")
	return api.NewAPIClient(config)
}

func must[T any](value T, _ *http.Response, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func claim(key string) *api.Claim {
	return &api.Claim{Scope: "orders", Key: &key, Fingerprint: api.PtrString("first")}
}

func renewal(key, token string) *api.HeldLock {
	return &api.HeldLock{Scope: "orders", Key: &key, Token: &token, LockMs: api.PtrInt32(90000)}
}

func result(key, token string) *api.Completion {
	return &api.Completion{Scope: "orders", Key: &key, Token: &token, Body: "paid"}
}

func sendClaim(key string) *api.ClaimResult {
	return must(records.ClaimRecord(ctx).Claim(*claim(key)).Execute())
}

func runJob() (fence int64) {
	lock := sendClaim("a")
	fmt.Printf("claim: locked %t, fence above 32 bits %t\n", lock.GetLocked(), lock.GetFence() > 1<<32)
	renewed := must(records.RenewLock(ctx).HeldLock(*renewal("a", lock.GetToken())).Execute())
	fmt.Println("renew:", renewed.LeaseMs)

	save := result("a", lock.GetToken())
	save.SetHeaders(map[string]api.RecordHeadersValue{
		"Etag":       {String: api.PtrString("1")},
		"Set-Cookie": {ArrayOfString: &[]string{"a", "b"}},
	})
	fmt.Println("save:", must(records.CompleteRecord(ctx).Completion(*save).Execute()).Ok)

	replay := sendClaim("a")
	cookies := strings.Join(*replay.Record.Headers["Set-Cookie"].ArrayOfString, " ")
	fmt.Printf("replay: cached %t, body %s, cookies %s\n", replay.Cached, replay.Record.Body, cookies)
	return lock.GetFence()
}

func readError() {
	_, _, err := records.CompleteRecord(ctx).Completion(*result("lost", wrongToken)).Execute()
	var rejected *api.GenericOpenAPIError
	if errors.As(err, &rejected) {
		problem := rejected.Model().(api.Problem)
		fmt.Println("error:", problem.Status, problem.Code)
	}
}

func runBatches() {
	toSave := sendClaim("b").GetToken()
	toRelease := sendClaim("c").GetToken()
	results := must(records.RunBatch(ctx).Batch(api.Batch{Operations: []api.Operation{
		{Claim: claim("d")},
		{Claim: claim("a")},
		{Renew: renewal("b", toSave)},
		{Save: result("b", toSave)},
		{Save: result("lost", wrongToken)},
		{Release: &api.HeldLock{Scope: "orders", Key: api.PtrString("c"), Token: &toRelease}},
	}}).Execute()).Results
	fmt.Printf("batch: locked %t, cached %t, renewed %d, saved %t, rejected %d %s, released %t\n",
		results[0].GetLocked(), results[1].GetCached(), results[2].GetLeaseMs(), results[3].HasExpiresAt(),
		results[4].GetStatus(), results[4].GetCode(), results[5].GetOk())

	other := claim("a")
	other.SetFingerprint("second")
	claims := must(records.ClaimRecords(ctx).ClaimBatch(api.ClaimBatch{Records: []api.Claim{*claim("e"), *other}}).Execute()).Results
	fmt.Printf("claims: locked %t, rejected %s\n", claims[0].GetLocked(), claims[1].GetCode())
}

func list(fence int64) {
	page := must(records.ListLocks(ctx).Scope("orders").State("any").Execute())
	sameFence := slices.ContainsFunc(page.Completed, func(r api.CompletedRecord) bool { return r.GetFence() == fence })
	fmt.Printf("records: %d locked, %d completed, same fence %t\n", len(page.Records), len(page.Completed), sameFence)
	fmt.Println("sources:", must(client.SourcesAPI.ListSources(ctx).Execute()).Sources[0].Provider)
	fmt.Println("events:", must(client.EventsAPI.ListEvents(ctx).Counts(true).Execute()).Events[0].Provider)
}
