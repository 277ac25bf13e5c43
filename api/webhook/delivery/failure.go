package delivery

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/syllecta/syllecta/api/internal/listeners"
)

// These texts say why an attempt got no response. Tenants see one of them, never the error itself, which may contain
// addresses of the operator's network and parts of the response.
const (
	failedTimeout     = "no response in time"
	failedNotAllowed  = "the address is not allowed"
	failedName        = "the host's name was not found"
	failedResolver    = "the host's name could not be resolved"
	failedRefused     = "the connection was refused"
	failedReset       = "the connection was closed before a response"
	failedUnreachable = "the host cannot be reached"
	failedCertificate = "the TLS certificate is not trusted, or not the host's"
	failedTLS         = "the TLS handshake failed"
	failedOther       = "the response was not valid HTTP"

	failedDropped    = "the payload was removed"
	failedUnreadable = "the payload cannot be read"
	failedNoURL      = "the source has no callback URL"
	failedURL        = "the callback URL is not allowed"
)

// describe returns a text for the tenant about an error of the transport.
func describe(err error) string {
	if err == nil {
		return ""
	}
	var (
		dns         *net.DNSError
		certificate *tls.CertificateVerificationError
		timeout     net.Error
		proxy       proxyFault
	)
	switch {
	case errors.As(err, &proxy):
		return string(proxy)
	case errors.Is(err, listeners.ErrMissing):
		return listeners.ErrMissing.Error()
	case errors.Is(err, ErrNotAllowed):
		return failedNotAllowed
	case errors.As(err, &certificate):
		return failedCertificate
	case errors.As(err, &dns) && dns.IsNotFound:
		return failedName
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return failedTimeout
	case errors.As(err, &dns):
		return failedResolver
	case errors.Is(err, syscall.ECONNREFUSED):
		return failedRefused
	case isEnd(err):
		return failedReset
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return failedUnreachable
	case strings.Contains(err.Error(), "tls: "): // most errors of crypto/tls have no type
		return failedTLS
	}
	return failedOther
}

// meansNoConnection reports whether a text of describe shows that an attempt could not connect. A stored attempt has only that
// text. It is false for a timeout and a closed connection, because a handler can cause those for a single event.
func meansNoConnection(text string) bool {
	switch text {
	case failedNotAllowed, failedName, failedResolver, failedRefused, failedUnreachable, failedCertificate, failedTLS:
		return true
	}
	switch proxyFault(text) {
	case errProxyUnreachable, errProxyResponse, errProxyCredentials, errProxyRefused, errProxyUpstream:
		return true
	}
	return text == listeners.ErrMissing.Error()
}

// isEnd reports whether the destination closed the connection.
func isEnd(err error) bool {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, end) {
			return true
		}
	}
	return strings.Contains(err.Error(), "server closed idle connection") // net/http does not export this error
}
