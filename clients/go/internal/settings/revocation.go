package settings

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

// Of RFC 5280: two extensions, and the reasons certificateHold and removeFromCRL in DER.
const (
	reasonExtension = "2.5.29.21"
	deltaExtension  = "2.5.29.27"
	reasonHold      = "\x0a\x01\x06"
	reasonRemoved   = "\x0a\x01\x08"
)

// crypto/tls checks no lists. Only this deprecated type reads those of version 1, which `openssl ca` writes.
type revocationLists []*pkix.CertificateList

func (lists revocationLists) contain(other *pkix.CertificateList) bool {
	for _, list := range lists {
		if bytes.Equal(list.TBSCertList.Raw, other.TBSCertList.Raw) {
			return true
		}
	}
	return false
}

// verify refuses a chain with a revoked certificate. If there is any list, the server's CA needs a current one.
func (lists revocationLists) verify(state tls.ConnectionState) error {
	isCovered := len(lists) == 0
	for _, chain := range state.VerifiedChains {
		for i, cert := range chain {
			own := lists.about(chain[i:])
			newest := own.newest()
			if own.revoke(cert, newest) {
				return fmt.Errorf("the certificate of %s was revoked", cert.Subject)
			}
			isCovered = isCovered || i == 0 && !newest.IsZero()
		}
	}
	if !isCovered {
		return fmt.Errorf("the revocation list of %s is missing or has expired: add a new one to the CA file",
			state.PeerCertificates[0].Issuer)
	}
	return nil
}

// about returns the lists of the CA that signed the first certificate.
func (lists revocationLists) about(chain []*x509.Certificate) (own revocationLists) {
	for _, list := range lists {
		var issuer pkix.Name
		issuer.FillFromRDNSequence(&list.TBSCertList.Issuer)
		if issuer.String() == chain[0].Issuer.String() && (len(chain) == 1 || chain[1].CheckCRLSignature(list) == nil) {
			own = append(own, list)
		}
	}
	return own
}

// newest returns the date of the newest list that is complete and valid now.
func (lists revocationLists) newest() (date time.Time) {
	now := time.Now()
	for _, list := range lists {
		l := list.TBSCertList
		isValid := !now.Before(l.ThisUpdate) && (l.NextUpdate.IsZero() || now.Before(l.NextUpdate))
		if isValid && extension(l.Extensions, deltaExtension) == "" && l.ThisUpdate.After(date) {
			date = l.ThisUpdate
		}
	}
	return date
}

// Every list counts, but a newer one ends a hold.
func (lists revocationLists) revoke(cert *x509.Certificate, newest time.Time) bool {
	for _, list := range lists {
		for _, entry := range list.TBSCertList.RevokedCertificates {
			if entry.SerialNumber.Cmp(cert.SerialNumber) != 0 {
				continue
			}
			reason := extension(entry.Extensions, reasonExtension)
			if reason != reasonRemoved && (reason != reasonHold || !list.TBSCertList.ThisUpdate.Before(newest)) {
				return true
			}
		}
	}
	return false
}

func extension(all []pkix.Extension, id string) string {
	for _, e := range all {
		if e.Id.String() == id {
			return string(e.Value)
		}
	}
	return ""
}
