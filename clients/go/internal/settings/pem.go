package settings

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"
)

// notRemark matches what pem.Decode must not skip, because it may be a revocation list: binary data, and outside
// comments, the marker of a block or a line of Base64.
var notRemark = regexp.MustCompile(`[\x00-\x08\x0e-\x1f]|(?m)(^|\r)[ \t]*(([^#;\s][^\r\n]*)?(BEGIN |-----END )|[A-Za-z0-9+/]{60})`)

const howToConvert = "copy the block again if it is damaged or indented, or has wrong line breaks. " +
	"Convert DER with `openssl x509`, `openssl crl` or `openssl pkey` (-inform DER), " +
	"PKCS #7 with `openssl pkcs7 -print_certs`, a TRUSTED CERTIFICATE with `openssl x509`, " +
	"bare Base64 with `base64 -d`, and UTF-16 with `iconv`"

// readPEM reads a file of certificates, keys and revocation lists. It returns the lists separately, and the rest as
// PEM. It refuses a file that Go cannot read completely.
func readPEM(path string) (plain []byte, lists revocationLists, _ error) {
	text, err := readFile(path, 64<<20)
	if err != nil {
		return nil, nil, err
	}
	text = bytes.ReplaceAll(text, []byte("\ufeff"), nil) // each of several concatenated files may have one
	refuse := func(at int, cause string) error {
		return fmt.Errorf("%s: line %d %s: %s", path, 1+bytes.Count(text[:at], []byte("\n")), cause, howToConvert)
	}
	for at := 0; ; {
		block, rest := pem.Decode(text[at:])
		start, end := len(text), len(text)-len(rest)
		if block != nil {
			start = bytes.LastIndex(text[:end], []byte("-----BEGIN "))
		}
		if found := notRemark.FindIndex(text[at:start]); found != nil {
			return nil, nil, refuse(at+found[0], "is not valid PEM")
		}
		if block == nil {
			return plain, lists, nil
		}
		if plain, lists, err = appendBlock(plain, lists, block); err != nil {
			return nil, nil, refuse(start, fmt.Sprintf("has a PEM block that Go cannot read (%v)", err))
		}
		at = end
	}
}

func appendBlock(plain []byte, lists revocationLists, block *pem.Block) (_ []byte, _ revocationLists, err error) {
	switch {
	case block.Type == "X509 CRL":
		list, err := x509.ParseDERCRL(block.Bytes)
		return plain, append(lists, list), err
	case block.Type == "CERTIFICATE":
		_, err = x509.ParseCertificate(block.Bytes)
	case !strings.HasSuffix(block.Type, " KEY") && !strings.HasSuffix(block.Type, " PARAMETERS"):
		err = fmt.Errorf("its type is %s", block.Type)
	}
	return append(plain, pem.EncodeToMemory(block)...), lists, err
}
