package settings

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
)

func readTLS(o backend.Options, isRequired bool) (*Reloaded[*tls.Config], error) {
	ca, cert, key := orVariable(o.CA, "CA"), orVariable(o.Cert, "CERT"), orVariable(o.Key, "KEY")
	serverName := orVariable(o.ServerName, "SERVER_NAME")
	if !isRequired && ca+cert+o.Key+o.ServerName == "" {
		return nil, nil
	}
	if (cert == "") != (key == "") {
		return nil, errors.New("set both a certificate and its private key")
	}
	return load(func() (config *tls.Config, err error) {
		config = &tls.Config{ServerName: serverName, MinVersion: tls.VersionTLS12, NextProtos: []string{"h2"}}
		var lists revocationLists
		if ca != "" && !strings.EqualFold(ca, "system") {
			config.RootCAs, lists, err = readCA(ca)
			config.VerifyConnection = lists.verify
		}
		if err == nil && cert != "" {
			err = addCertificate(config, cert, key, lists)
		}
		return config, err
	})
}

var (
	pemMarker = regexp.MustCompile(`-----(BEGIN|END) [A-Z0-9 ]+-----`)
	pemGap    = regexp.MustCompile(`\s*[\r\n]\s*`)
)

// readPEM also takes indented and joined files. It refuses a damaged block, which may be a revocation list.
func readPEM(path string) (text []byte, lists revocationLists, err error) {
	if text, err = readFile(path, 64<<20); err != nil {
		return nil, nil, err
	}
	text = pemGap.ReplaceAll(pemMarker.ReplaceAll(text, []byte("\n$0\n")), []byte("\n"))
	unread := len(pemMarker.FindAll(text, -1))
	for block, rest := pem.Decode(text); block != nil && err == nil; block, rest = pem.Decode(rest) {
		if unread -= 2; block.Type == "X509 CRL" {
			var list *pkix.CertificateList
			list, err = x509.ParseDERCRL(block.Bytes)
			lists = append(lists, list)
		}
	}
	if unread != 0 || err != nil {
		return nil, nil, fmt.Errorf("%s has a damaged PEM block", path)
	}
	return text, lists, nil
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
	if err != nil {
		return fmt.Errorf("cannot use the certificate %s with the key %s, which must have no passphrase: %w", cert, key, err)
	}
	// Go would leave out a certificate of the wrong CA, and the server could not say what is wrong.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return nil
}
