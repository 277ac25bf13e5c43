package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/singleflight"
)

const (
	// keysLifetime is how long credentials are used before they are read again, so that a changed file needs no restart.
	keysLifetime = time.Minute
	keysTimeout  = 10 * time.Second
)

var errNoRole = errors.New("fetching credentials over the network is disabled; to use an IAM role, pass --s3-instance-role")

// syntaxError matches the errors of the library's profile parser. Those errors quote the line, which may contain a secret.
var syntaxError = regexp.MustCompile(`^(key-value delimiter not found|empty key name|missing closing key quote|unclosed section)`)

// keys provides the credentials for the S3 library. It looks in the environment variables, then in the shared files, and
// then, if instanceRole allows it, at the machine's role. The library's own chain is unsuitable, because it hides all errors
// and goes on without credentials.
//
// The library calls the exported methods under one lock, which guards the field `until`. The field `source` is atomic,
// because it is accessed without that lock: the method `find` writes it from a goroutine of its own, and readers do not hold
// the lock either.
type keys struct {
	instanceRole bool
	until        time.Time    // when the credentials must be read again
	source       atomic.Value // a string that names the origin of the credentials, for error messages
	// finding allows at most one search for credentials at a time. A search that has timed out may still be running, because
	// the credential_process of a profile cannot be interrupted.
	finding singleflight.Group
}

func (k *keys) IsExpired() bool { return !time.Now().Before(k.until) }

func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	select {
	case <-time.After(keysTimeout):
		return credentials.Value{}, fmt.Errorf("timed out after %s waiting for credentials", keysTimeout)
	case found := <-k.finding.DoChan("", func() (any, error) { return k.find() }):
		if found.Err != nil {
			return credentials.Value{}, found.Err
		}
		v := found.Val.(credentials.Value)
		k.until = time.Now().Add(keysLifetime)
		// Do not cache credentials that are about to expire.
		if !v.Expiration.IsZero() && v.Expiration.Before(k.until.Add(keysLifetime)) {
			k.until = time.Time{}
		}
		return v, nil
	}
}

func (k *keys) find() (credentials.Value, error) {
	v, _ := new(credentials.EnvAWS).RetrieveWithCredContext(nil) // never fails
	if (v.AccessKeyID == "") != (v.SecretAccessKey == "") {
		return v, errors.New("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set")
	}
	if v.AccessKeyID != "" {
		k.source.Store("AWS_ACCESS_KEY_ID")
		return v, nil
	}

	network := &credentials.CredContext{Client: k.client()}
	v, err := fromProfile(network)
	switch {
	case err != nil || v.AccessKeyID != "":
		k.source.Store(profileSource())
		return v, err
	case !k.instanceRole:
		return v, fmt.Errorf("no credentials found for %s; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
			"or AWS_SHARED_CREDENTIALS_FILE, or use the machine's IAM role with --s3-instance-role", profileSource())
	}

	k.source.Store("the machine's role")
	if v, err = (&credentials.IAM{Endpoint: roleEndpoint()}).RetrieveWithCredContext(network); err != nil {
		return v, fmt.Errorf("get the credentials of the machine's role: %w", err)
	}
	return v, nil
}

// fromProfile reads the credentials from the shared files. Missing credentials are an error only if AWS_PROFILE is set.
// Otherwise the result is empty.
func fromProfile(network *credentials.CredContext) (credentials.Value, error) {
	v, err := new(credentials.FileAWSCredentials).RetrieveWithCredContext(network)
	profile := os.Getenv("AWS_PROFILE")
	switch {
	case err == nil && v.AccessKeyID == "" && profile != "":
		err = errors.New("it has no keys")
	case err == nil:
		return v, nil
	case syntaxError.MatchString(err.Error()):
		err = errors.New("a line of its file is not of the form name = value")
	case profile == "" && lacksDefaultProfile(err):
		return credentials.Value{}, nil
	}
	return v, fmt.Errorf("%s: %w", profileSource(), err)
}

// lacksDefaultProfile reports whether an error of the library only means that the default profile is not configured.
func lacksDefaultProfile(err error) bool {
	noPath := os.Getenv("HOME") == "" && os.Getenv("AWS_SHARED_CREDENTIALS_FILE") == ""
	return errors.Is(err, fs.ErrNotExist) || noPath || err.Error() == `section "default" does not exist`
}

// profileSource names the profile, and the files in which the library looks for it.
func profileSource() string {
	dir := cmp.Or(os.Getenv("HOME"), "~") + "/.aws/"
	files := cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), dir+"credentials")
	config := cmp.Or(os.Getenv("AWS_CONFIG_FILE"), dir+"config")
	if _, err := os.Stat(config); err == nil {
		files += " and " + config
	}
	return "the AWS profile " + cmp.Or(os.Getenv("AWS_PROFILE"), "default") + " in " + files
}

// client returns the HTTP client for all requests for credentials. Without instanceRole it refuses every request. That is
// needed because even a profile can cause a request, for single sign-on.
func (k *keys) client() *http.Client {
	return &http.Client{Timeout: keysTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		Proxy: func(r *http.Request) (*url.URL, error) {
			switch {
			case !k.instanceRole:
				return nil, errNoRole
			case r.URL.Scheme == "http": // This is a metadata service, which must be reached without a proxy.
				return nil, nil
			}
			return http.ProxyFromEnvironment(r)
		},
	}}
}

// roleEndpoint returns the endpoint that the environment sets for the kind of role that the library will use. It returns ""
// for the library's default.
func roleEndpoint() string {
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return ""
	}
	return strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
}
