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
	// keysLife is how long credentials are used before they are read again, so that a changed file needs no restart.
	keysLife     = time.Minute
	keysPatience = 10 * time.Second
)

var errNoRole = errors.New("credentials are fetched over the network only with --s3-instance-role")

// syntaxError matches the errors of the library's parser of profiles. They repeat the line, which may be a secret.
var syntaxError = regexp.MustCompile(`^(key-value delimiter not found|empty key name|missing closing key quote|unclosed section)`)

// keys finds credentials: in the variables, then in the shared files, and then, if that is allowed, from the role of the machine. The
// library's own chain hides all errors, and goes on without credentials. The library calls the methods under one lock.
type keys struct {
	instanceRole bool
	until        time.Time
	source       atomic.Value // a string that tells errors where the credentials came from
	// finding lets one search run at most, because the credential_process of a profile cannot be interrupted.
	finding singleflight.Group
}

func (k *keys) IsExpired() bool { return !time.Now().Before(k.until) }

func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	select {
	case <-time.After(keysPatience):
		return credentials.Value{}, fmt.Errorf("no credentials arrived within %s", keysPatience)
	case found := <-k.finding.DoChan("", func() (any, error) { return k.find() }):
		if found.Err != nil {
			return credentials.Value{}, found.Err
		}
		v := found.Val.(credentials.Value)
		if k.until = time.Now().Add(keysLife); !v.Expiration.IsZero() && v.Expiration.Before(k.until.Add(keysLife)) {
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
		return v, fmt.Errorf("there are no credentials for %s: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE, "+
			"or allow the role of the machine with --s3-instance-role", profileSource())
	}
	k.source.Store("the machine's role")
	if v, err = (&credentials.IAM{Endpoint: roleEndpoint()}).RetrieveWithCredContext(network); err != nil {
		return v, fmt.Errorf("get the credentials of the machine's role: %w", err)
	}
	return v, nil
}

// fromProfile reads the shared files. It returns no credentials and no error if they have none, and no profile was asked for.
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
	case profile == "" && (errors.Is(err, fs.ErrNotExist) || os.Getenv("HOME") == "" && os.Getenv("AWS_SHARED_CREDENTIALS_FILE") == "" ||
		err.Error() == `section "default" does not exist`):
		return credentials.Value{}, nil
	}
	return v, fmt.Errorf("%s: %w", profileSource(), err)
}

// profileSource names the profile, and the files in which the library looks for it.
func profileSource() string {
	dir := cmp.Or(os.Getenv("HOME"), "~") + "/.aws/"
	files, config := cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), dir+"credentials"), cmp.Or(os.Getenv("AWS_CONFIG_FILE"), dir+"config")
	if _, err := os.Stat(config); err == nil {
		files += " and " + config
	}
	return "the AWS profile " + cmp.Or(os.Getenv("AWS_PROFILE"), "default") + " in " + files
}

// client returns the client for all requests for credentials. Without the setting it sends none: even a profile can ask for one,
// to single sign-on.
func (k *keys) client() *http.Client {
	return &http.Client{Timeout: keysPatience, Transport: &http.Transport{
		DisableKeepAlives: true,
		Proxy: func(r *http.Request) (*url.URL, error) {
			switch {
			case !k.instanceRole:
				return nil, errNoRole
			case r.URL.Scheme == "http": // a metadata service, which a proxy must not answer
				return nil, nil
			}
			return http.ProxyFromEnvironment(r)
		},
	}}
}

// roleEndpoint returns the address that the variables give for the kind of role that the library will use; "" is its default.
func roleEndpoint() string {
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return ""
	}
	return strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
}
