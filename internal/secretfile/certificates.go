package secretfile

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// ReadCertificates reads a PEM file of one or more certificates. It rejects any other content.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	rest, err := ReadPublic(path)
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("%s holds a %.40q where certificates are expected", path, block.Type)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s holds no certificate in PEM", path)
	}
	return certs, nil
}

// AddCertificates adds the CAs in a file to a pool.
func AddCertificates(roots *x509.CertPool, caFile string) error {
	certs, err := ReadCertificates(caFile)
	if err != nil {
		return err
	}
	for _, cert := range certs {
		roots.AddCert(cert)
	}
	return nil
}
