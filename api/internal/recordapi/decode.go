package recordapi

import (
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
)

// The decoders in this file pass the body and the limits of a request to package codec.

func waitOf(c *types.Claim) time.Duration { return time.Duration(c.WaitMs) * time.Millisecond }

func decodeClaim(req *request, c *types.Claim) *problem.Problem {
	p := codec.Claim(req.http.Body(), req.limits().maxTTLSeconds, c, req.http.Ignored())
	req.http.AllowWait(waitOf(c))
	return p
}

func decodeClaims(req *request, batch *types.ClaimBatch) *problem.Problem {
	p := codec.Claims(req.http.Body(), req.limits().maxTTLSeconds, batch, req.http.Ignored())
	req.http.SetOperations(len(batch.Records))
	for i := range batch.Records {
		req.http.AllowWait(waitOf(&batch.Records[i]))
	}
	return p
}

// decodeCompletion accepts a TTL that is longer than the plan allows, because caller.completion shortens it.
func decodeCompletion(req *request, c *types.Completion) *problem.Problem {
	return codec.Completion(req.http.Body(), req.api.limits.maxTTLSeconds, req.limits().maxBodyBytes, c, req.http.Ignored())
}

func decodeRenewal(req *request, held *types.HeldLock) *problem.Problem {
	return codec.Renewal(req.http.Body(), held, req.http.Ignored())
}

func decodeRelease(req *request, held *types.HeldLock) *problem.Problem {
	return codec.Release(req.http.Body(), held, req.http.Ignored())
}

func decodeRecordName(req *request, name *types.RecordName) *problem.Problem {
	return codec.RecordName(req.http.Body(), req.http.HTTP().URL.RawQuery, name, req.http.Ignored())
}
