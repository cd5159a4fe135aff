package settings

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"strings"
)

// TLS is what the files and options say.
type TLS struct {
	config     *tls.Config
	serverName string // empty: the host of the endpoint
	lists      revocationLists
}

// ConfigFor verifies the server itself, because crypto/tls knows fewer kinds of names than libfencelock.
func (t *TLS) ConfigFor(host string) *tls.Config {
	name, config := t.serverName, t.config.Clone()
	if name == "" {
		name = host
	}
	if !isURI(name) {
		config.ServerName = name
	}
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error { return t.verify(state, name) }
	return config
}

// crypto/tls has refused a server without a certificate.
func (t *TLS) verify(state tls.ConnectionState, name string) (err error) {
	options := x509.VerifyOptions{Roots: t.config.RootCAs, Intermediates: x509.NewCertPool()}
	for _, cert := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(cert)
	}
	if state.VerifiedChains, err = state.PeerCertificates[0].Verify(options); err != nil {
		for _, cert := range state.PeerCertificates {
			if usesEd448(cert.Raw) {
				return fmt.Errorf("%w; %s", err, NoEd448)
			}
		}
		return err
	}
	if err := verifyName(state.PeerCertificates[0], name); err != nil {
		return err
	}
	return t.lists.verify(state)
}

func isURI(name string) bool {
	return strings.Contains(name, ":") && net.ParseIP(strings.Trim(name, "[]")) == nil
}

func verifyName(cert *x509.Certificate, name string) error {
	if isURI(name) {
		for _, uri := range cert.URIs {
			if uri.String() == name {
				return nil
			}
		}
		return fmt.Errorf("the certificate has the URIs %v, not %s", cert.URIs, name)
	}
	for _, own := range cert.DNSNames {
		if net.ParseIP(name) == nil && matchesAsInOpenSSL(strings.ToLower(own), strings.ToLower(name)) {
			return nil
		}
	}
	return cert.VerifyHostname(name)
}

var (
	// A star begins or ends the first of at least three labels.
	partialWildcard = regexp.MustCompile(`^(?:([a-z0-9-]+)\*|\*([a-z0-9-]+))((?:\.[a-z0-9-]+){2,})$`)
	partOfLabel     = regexp.MustCompile(`^[a-z0-9-]*$`)
)

// The name ".example.com" stands for all hosts below it, and a certificate may be for "node*.example.com".
func matchesAsInOpenSSL(own, name string) bool {
	if len(name) > 1 && name[0] == '.' {
		return strings.HasSuffix(own, name)
	}
	parts := partialWildcard.FindStringSubmatch(own)
	if parts == nil || strings.HasPrefix(own, "xn--") || strings.HasPrefix(name, "xn--") {
		return false
	}
	before, after := parts[1], parts[2]+parts[3]
	return len(name) >= len(before)+len(after) && strings.HasPrefix(name, before) && strings.HasSuffix(name, after) &&
		partOfLabel.MatchString(name[len(before):len(name)-len(after)])
}
