package settings

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
)

// NoEd448 is for errors that such a key may cause.
const NoEd448 = "Go's crypto/tls has no Ed448: use another key, or the package with the native library"

// usesEd448 looks for the algorithm's identifier (RFC 8410) in a certificate.
func usesEd448(der []byte) bool { return bytes.Contains(der, []byte("\x30\x05\x06\x03\x2b\x65\x71")) }

func readTLS(o backend.Options, isRequired bool) (*Reloaded[*TLS], error) {
	ca, cert, key := orVariable(o.CA, "CA"), orVariable(o.Cert, "CERT"), orVariable(o.Key, "KEY")
	serverName := orVariable(o.ServerName, "SERVER_NAME")
	if !isRequired && ca+cert+o.Key+o.ServerName == "" {
		return nil, nil
	}
	if (cert == "") != (key == "") {
		return nil, errors.New("set both a certificate and its private key")
	}
	return load(func() (t *TLS, err error) {
		t = &TLS{config: &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"h2"}}, serverName: serverName}
		if ca != "" && !strings.EqualFold(ca, "system") {
			t.config.RootCAs, t.lists, err = readCA(ca)
		}
		if err == nil && cert != "" {
			err = addCertificate(t.config, cert, key, t.lists)
		}
		return t, err
	})
}

func readCA(path string) (*x509.CertPool, revocationLists, error) {
	text, lists, err := readPEM(path)
	roots := x509.NewCertPool()
	if err == nil && !roots.AppendCertsFromPEM(text) {
		err = fmt.Errorf("no PEM certificate in %s", path)
	}
	return roots, lists, err
}

func addCertificate(config *tls.Config, cert, key string, lists revocationLists) error {
	var texts [][]byte
	for _, path := range []string{cert, key} {
		text, own, err := readPEM(path)
		if err != nil {
			return err
		}
		for _, list := range own {
			if !lists.contain(list) {
				return fmt.Errorf("the revocation list in %s has no effect: move it to the CA file", path)
			}
		}
		texts = append(texts, text)
	}
	pair, err := tls.X509KeyPair(texts[0], texts[1])
	if first, _ := pem.Decode(texts[0]); err != nil && first != nil && usesEd448(first.Bytes) {
		err = fmt.Errorf("%w; %s", err, NoEd448)
	}
	if err != nil {
		return fmt.Errorf("cannot use the certificate %s with the key %s, which must have no passphrase: %w", cert, key, err)
	}
	// Go would leave out a certificate of the wrong CA, and the server could not say what is wrong.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return nil
}
