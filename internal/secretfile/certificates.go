package secretfile

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// ReadCertificates reads a PEM file of one or more certificates. It rejects any other content.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	text, err := ReadPublic(path)
	if err != nil {
		return nil, err
	}
	return parseCertificates(path, text)
}

// ReadCertificatesOnce is like ReadCertificates, but also accepts a pipe.
func ReadCertificatesOnce(path string) ([]*x509.Certificate, error) {
	text, err := trimmed(readOnce(path, allowPublic))
	if err != nil {
		return nil, err
	}
	return parseCertificates(path, text)
}

func parseCertificates(path string, rest []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("%s contains a PEM block of type %.40q, but must contain only certificates", path, block.Type)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}

// AddCertificates adds the CAs in a file or a pipe to a pool.
func AddCertificates(roots *x509.CertPool, caFile string) error {
	certs, err := ReadCertificatesOnce(caFile)
	if err != nil {
		return err
	}
	for _, cert := range certs {
		roots.AddCert(cert)
	}
	return nil
}
