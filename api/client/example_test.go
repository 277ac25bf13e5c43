package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// An invoice is rendered once, however often the order is sent.
func ExampleClient_ClaimRecord() {
	node := playNode()
	defer node.Close()
	c, err := client.New(client.WithServers(node.URL), client.WithAPIKey("ck_secret"))
	if err != nil {
		fmt.Println(err)
		return
	}
	render := func(ctx context.Context, order string) error {
		claim, err := c.ClaimRecord(ctx, types.Claim{Scope: "orders", Key: order})
		switch {
		case err != nil:
			return err
		case claim.Cached:
			fmt.Printf("done before: %s\n", claim.Record.Body)
			return nil
		case !claim.Locked:
			return fmt.Errorf("in progress; try again in %d ms", claim.RetryAfterMs)
		}
		fmt.Println("rendering the invoice")
		_, err = c.CompleteRecord(ctx, types.Completion{
			Scope: "orders", Key: order, Token: claim.Token, Body: []byte(`{"invoice": 7}`),
		})
		return err
	}
	for range 2 {
		if err := render(context.Background(), "order-2001"); err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// rendering the invoice
	// done before: {"invoice": 7}
}

func ExampleClient_ForTenant() {
	node := playNode()
	defer node.Close()
	admin, err := client.New(client.WithServers(node.URL), client.WithAdminToken("a secret"))
	if err != nil {
		fmt.Println(err)
		return
	}
	key, err := admin.ForTenant("shop").CreateKey(context.Background(), types.NewKey{Name: "checkout"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(key.Name, key.Secret)
	// Output: checkout ck_secret
}

func ExampleError() {
	node := playNode()
	defer node.Close()
	admin, err := client.New(client.WithServers(node.URL), client.WithAdminToken("a secret"))
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = admin.ForTenant("nobody").Tenant(context.Background())
	if e := new(client.Error); errors.As(err, &e) && e.Code == "unknown_tenant" {
		fmt.Println("create the tenant first;", e.Status, e.RequestID)
	}
	// Output: create the tenant first; 404 5f2b
}

// playNode responds as a node does to the requests of the examples.
func playNode() *httptest.Server {
	var saved atomic.Pointer[types.Completion]
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path {
		case "POST /v1/record":
			if result := saved.Load(); result != nil {
				fmt.Fprintf(w, `{"cached":true,"record":{"status":200,"headers":{},"body":%s}}`, result.Body)
				return
			}
			io.WriteString(w, `{"cached":false,"locked":true,"token":"t1","fence":1,"leaseMs":60000}`)
		case "PUT /v1/record":
			var result types.Completion
			if err := json.NewDecoder(r.Body).Decode(&result); err == nil && result.Token == "t1" {
				saved.Store(&result)
			}
			io.WriteString(w, `{"ok":true,"expiresAt":"2026-11-24T10:00:00.000Z"}`)
		case "POST /v1/admin/tenants/shop/keys":
			w.WriteHeader(http.StatusCreated)
			io.WriteString(w, `{"id":"key_1","name":"checkout","hint":"cret","scopes":["*"],`+
				`"createdAt":"2026-11-23T10:00:00.000Z","secret":"ck_secret"}`)
		default:
			w.WriteHeader(http.StatusNotFound)
			io.WriteString(w, `{"title":"Tenant not found","status":404,"detail":"no tenant has that slug or id",`+
				`"code":"unknown_tenant","requestId":"5f2b"}`)
		}
	}))
}
