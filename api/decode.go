package api

import (
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
)

// These give the decoders of package codec the bytes and the limits of a request.

func waitOf(c *types.Claim) time.Duration { return time.Duration(c.WaitMs) * time.Millisecond }

func decodeClaim(req *request, c *types.Claim) *problem.Problem {
	p := codec.Claim(req.text, req.limits().maxTTLSeconds, c, &req.ignored)
	req.wait = waitOf(c)
	return p
}

func decodeClaims(req *request, batch *types.ClaimBatch) *problem.Problem {
	p := codec.Claims(req.text, req.limits().maxTTLSeconds, batch, &req.ignored)
	req.operations = len(batch.Records)
	for i := range batch.Records {
		req.wait = max(req.wait, waitOf(&batch.Records[i]))
	}
	return p
}

// decodeCompletion accepts a TTL that is longer than the plan allows: it is made shorter when the result is saved.
func decodeCompletion(req *request, c *types.Completion) *problem.Problem {
	return codec.Completion(req.text, req.s.limits.maxTTLSeconds, req.limits().maxBodyBytes, c, &req.ignored)
}

func decodeRecordName(req *request, name *types.RecordName) *problem.Problem {
	return codec.RecordName(req.text, req.r.URL.RawQuery, name, &req.ignored)
}

// checkUnknownParameters refuses those that would give a wrong result if they were ignored. in is the decoded request.
func (x *exchange) checkUnknownParameters(in reflect.Value) *problem.Problem {
	query := x.r.URL.Query()
	if p := codec.RefuseDryRun(x.unknownParameters, query, x.route.endpoint.fields); p != nil && x.route.method != http.MethodGet {
		return p
	}
	return codec.RefuseMisplaced(x.unknownParameters, x.route.query, in, func(name string) bool {
		return query.Has(name) && slices.Contains(x.route.query, name) || name == "key" && x.r.Header[idempotencyKeyHeader] != nil
	})
}

func (x *exchange) nameIgnored() {
	if x.ignored != "" {
		x.Header()[codec.IgnoredHeader] = []string{string(x.ignored)}
	}
}
