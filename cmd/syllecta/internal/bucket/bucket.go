// Package bucket lists, reads, writes and deletes the objects below a prefix in S3 or a compatible store.
//
// Every request has a deadline, and ends with its context.
package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	scheme          = "s3://"
	defaultEndpoint = "https://s3.amazonaws.com"
	// maxObjects bounds a listing.
	maxObjects = 200_000
)

// Options say how to reach a store.
type Options struct {
	// Endpoint is the URL of the store. Without it, AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL names the store, and then it is AWS.
	Endpoint string
	// Region defaults to AWS_REGION or AWS_DEFAULT_REGION. Without any, the store is asked.
	Region string
	// InstanceRole allows requests for credentials: to the metadata service of the machine or container, or to AWS.
	InstanceRole bool
}

// Location is a bucket, and a prefix or the key of an object in it.
type Location struct {
	Bucket string
	Path   string // has no slash at either end
}

// IsURL reports whether name is meant as s3://bucket/path.
func IsURL(name string) bool {
	return len(name) >= len(scheme) && strings.EqualFold(name[:len(scheme)], scheme)
}

// Parse reads s3://bucket/path. The path is taken literally, as the AWS command line does. An error does not repeat the text,
// because a mistaken URL may contain a password.
func Parse(text string) (Location, error) {
	if !IsURL(text) {
		return Location{}, errors.New("the URL of a bucket has the form s3://bucket/prefix")
	}
	name, path, _ := strings.Cut(text[len(scheme):], "/")
	if strings.ContainsAny(name, ":@") {
		return Location{}, errors.New("s3:// is followed by the name of a bucket; the endpoint and the credentials are given separately")
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return Location{}, fmt.Errorf("s3:// is not followed by the name of a bucket: %w", err)
	}
	if path = strings.TrimSuffix(path, "/"); path != "" && (path == "." || !fs.ValidPath(path) || strings.Contains(path, "?")) {
		return Location{}, errors.New(`the path in a bucket must be UTF-8 without "?", and have no part that is empty, "." or ".."`)
	}
	return Location{name, path}, nil
}

func (l Location) String() string { return strings.TrimSuffix(scheme+l.Bucket+"/"+l.Path, "/") }

// key returns the key of an object below the location.
func (l Location) key(name string) string { return strings.TrimPrefix(l.Path+"/"+name, "/") }

// ParseEndpoint reads the URL of a store. An error does not repeat the text.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("the endpoint of a store has the form https://host:port or http://host:port, without a user or a path")
	}
	return u, nil
}

// Bucket is a prefix in a bucket. It is safe for concurrent use.
type Bucket struct {
	at       Location
	endpoint *url.URL
	keys     *keys
	creds    *credentials.Credentials
	region   string                     // "" if the store is asked
	client   atomic.Pointer[minio.Core] // replaced when the store names another region
	// overflows counts the uploads that needed too many parts. Each one doubles the size of later parts.
	overflows atomic.Int32
	// patience bounds a request, and a read of an object. partPatience bounds a request that carries partBytes, and the
	// time in which a transfer is repeated without progress.
	patience, partPatience time.Duration
	partBytes              int
	grace                  time.Duration // see abortGrace
	pause                  time.Duration // before a step of a transfer is repeated
}

// New returns the bucket at a prefix. It sends no request.
func New(at Location, o Options) (*Bucket, error) {
	endpoint, err := ParseEndpoint(cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), defaultEndpoint))
	if err != nil {
		return nil, err
	}
	b := &Bucket{
		at: at, endpoint: endpoint, keys: &keys{instanceRole: o.InstanceRole},
		region:   cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		patience: time.Minute, partPatience: 5 * time.Minute, partBytes: PartBytes, grace: abortGrace, pause: time.Second,
	}
	b.creds = credentials.New(b.keys)
	return b, b.useRegion(b.region)
}

func (b *Bucket) useRegion(region string) error {
	client, err := minio.NewCore(b.endpoint.Host, &minio.Options{Creds: b.creds, Secure: b.endpoint.Scheme == "https", Region: region})
	if err != nil {
		return fmt.Errorf("the endpoint of the store: %w", err)
	}
	b.client.Store(client)
	return nil
}

// String returns the URL of the prefix.
func (b *Bucket) String() string { return b.at.String() }

// URL returns the URL of an object.
func (b *Bucket) URL(name string) string { return b.String() + "/" + name }

// List returns the size of each object directly below the prefix, by name.
func (b *Bucket) List(ctx context.Context) (map[string]int64, error) {
	sizes, prefix := map[string]int64{}, b.at.key("")
	err := b.request(ctx, b.patience, func(ctx context.Context) error {
		for o := range b.client.Load().ListObjectsIter(ctx, b.at.Bucket, minio.ListObjectsOptions{Prefix: prefix, FetchOwner: new(false)}) {
			if o.Err != nil {
				return o.Err
			}
			if name, ok := strings.CutPrefix(o.Key, prefix); ok && name != "" && !strings.Contains(name, "/") {
				sizes[name] = o.Size
			}
			if len(sizes) > maxObjects {
				return fmt.Errorf("it has more than %d objects; give backups a prefix of their own", maxObjects)
			}
		}
		return ctx.Err() // the iterator stops without an error when its context ends
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", b, err)
	}
	return sizes, nil
}

// Delete removes an object. It is no error if there is none.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	err := b.request(ctx, b.patience, func(ctx context.Context) error {
		return b.client.Load().RemoveObject(ctx, b.at.Bucket, b.at.key(name), minio.RemoveObjectOptions{})
	})
	if err != nil && lasting(err) {
		return fmt.Errorf("delete a backup (if the bucket forbids that, set --backup-bucket-rotates): %w: %s", err, b.URL(name))
	} else if err != nil {
		return fmt.Errorf("delete %s: %w", b.URL(name), err)
	}
	return nil
}
