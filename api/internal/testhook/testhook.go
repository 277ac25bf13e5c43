// Package testhook lets package apitest reach the parts of an api.Server. An exported method would publish them for ever.
package testhook

import "time"

// PartsOf returns the pipeline, the records, the gateway and the administration of an *api.Server. Package api sets it.
var PartsOf func(server any) (pipeline, records, gateway, admin any)

// OpenAPI is the description of the API. Package api sets it.
var OpenAPI []byte

// AgeTickets makes a *pipeline.Server accept tickets as if its process were older by d. Package pipeline sets it.
var AgeTickets func(server any, d time.Duration)
