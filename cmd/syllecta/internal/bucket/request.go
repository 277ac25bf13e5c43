package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

// request is call with a deadline.
func (b *Bucket) request(ctx context.Context, patience time.Duration, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, silence(patience))
	defer cancel()
	return b.call(ctx, send)
}

func silence(patience time.Duration) error {
	return fmt.Errorf("the store did not answer within %s", patience)
}

// call calls send, and does so again if the store names another region. Without the permission for GetBucketLocation, the library
// assumes us-east-1, and it follows no redirect.
func (b *Bucket) call(ctx context.Context, send func(context.Context) error) error {
	err := b.explain(ctx, send(ctx))
	if r, ok := errors.AsType[refusal](err); ok && r.elsewhere() && b.region == "" && b.useRegion(r.Region) == nil {
		return b.explain(ctx, send(ctx))
	}
	return err
}

// repeat calls step until it succeeds, fails for a lasting reason, or has failed for partPatience. The library's own attempts last
// only seconds, which is too short for a transfer that has taken hours.
func (b *Bucket) repeat(ctx context.Context, waiting func(error), step func() error) error {
	err := step()
	for end := time.Now().Add(b.partPatience); err != nil && !lasting(err) && ctx.Err() == nil && time.Now().Before(end); {
		if waiting(err); !ctxtime.Sleep(ctx, b.pause) {
			return context.Cause(ctx)
		}
		if err = step(); err == nil {
			waiting(nil)
		}
	}
	return err
}

// lasting reports whether another attempt would end in the same way.
func lasting(err error) bool {
	if r, ok := errors.AsType[refusal](err); ok {
		return r.StatusCode >= 300 && r.StatusCode < 500 && r.Code != "RequestTimeout" &&
			r.StatusCode != http.StatusRequestTimeout && r.StatusCode != http.StatusTooManyRequests
	}
	return err == io.EOF || err == errReplaced
}

// explain adds the cause to an error of the library.
func (b *Bucket) explain(ctx context.Context, err error) error {
	response, refused := errors.AsType[minio.ErrorResponse](err)
	switch {
	case err != nil && err != io.EOF && ctx.Err() != nil:
		return context.Cause(ctx)
	case !refused:
		return err
	case response.StatusCode == http.StatusMovedPermanently && response.Region == "": // the response to HeadBucket names it
		_, err = b.client.Load().BucketExists(ctx, b.at.Bucket)
		response.Region = minio.ToErrorResponse(err).Region
	}
	asked, _ := b.client.Load().GetBucketLocation(ctx, b.at.Bucket) // cached, unless this request was the refused one
	keys, _ := b.keys.source.Load().(string)
	return refusal{response, cmp.Or(asked, "us-east-1"), keys}
}

// refusal is an error that the store has sent.
type refusal struct {
	minio.ErrorResponse
	asked, keys string // the region of the request, and the source of its credentials
}

func (r refusal) elsewhere() bool { return r.Region != "" && r.Region != r.asked }

func (r refusal) Error() string {
	message := strings.TrimSuffix(r.ErrorResponse.Error(), ".")
	if r.elsewhere() {
		message = "the bucket needs --s3-region " + r.Region
	}
	// The store's message comes last, because a warning cuts a long text off.
	return fmt.Sprintf("asked in region %s with the keys of %s: %s (%s)", r.asked, r.keys, message, r.Code)
}

func (r refusal) Is(target error) bool {
	return target == fs.ErrNotExist && (r.Code == minio.NoSuchKey || r.Code == minio.NoSuchBucket)
}
