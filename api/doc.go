// Package api assembles the HTTP API of a node. Package fsm decides what a command does. The only state that the API keeps is
// what it needs to enforce its limits.
//
// Each area of the API, called a subject, has a package in internal, which exports its routes and keeps its handlers private:
//
//	recordapi    claims, results, batches, and the locks of the Redis-compatible endpoint
//	gatewayapi   webhooks, sources, destinations and events
//	tenantapi    tenants, API keys, plans, usage, the audit log, sign-in links and deletions
//	adminapi     nodes, backups, warnings and the declarative setup
//
// Below them, internal/pipeline authenticates a request and gets it to the leader. Its documentation shows how to write an endpoint.
// Package backoffice serves web pages on the same port as the API (pages.go).
//
// # Description
//
// openapi.json and API.md describe the API. `go generate` makes them from the tables of routes, the types and their comments. The
// first paragraph of a handler's comment, and the comments in package types, are therefore written for users of the API. The
// tests of the API also check that their requests and responses match openapi.json.
package api
