// Package testhook lets package apitest reach the internal components of an api.Server. An exported method of the server
// could do the same, but would make those components a permanent part of the public API.
package testhook

import "time"

// PartsOf returns the *pipeline.Server, *recordapi.API, *gatewayapi.API and *adminapi.API of an *api.Server. Package api
// sets it.
var PartsOf func(server any) (pipeline, records, gateway, admin any)

// OpenAPI is the content of openapi.json. Package api sets it.
var OpenAPI []byte

// AgeTickets makes a *pipeline.Server accept older tickets. A ticket is the signed value in the URL of a redirect, and a
// server refuses tickets that were issued before it started. AgeTickets moves that start time back by d, but only for this
// check. Package pipeline sets AgeTickets.
var AgeTickets func(server any, d time.Duration)
