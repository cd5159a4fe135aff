package settings

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

const defaultPort = ":3362"

var schemeNeedsTLS = map[string]bool{"https": true, "grpcs": true, "tls": true, "http": false, "grpc": false, "tcp": false,
	"fencelock": false}

// ParseEndpoints turns a list of [SCHEME://]HOST[:PORT] into HOST:PORT.
func ParseEndpoints(text string) (endpoints []string, needsTLS bool, err error) {
	if text = trim(text); strings.Contains(text, "@") { // before the split: a password may contain commas
		return nil, false, errors.New("an endpoint has a user name or password: give these in their own settings")
	}
	if strings.Contains(text, " ") && !strings.ContainsAny(text, "0123456789.,:-_") {
		return nil, false, errors.New("the endpoints are plain words: if they are hosts, add ports or commas")
	}
	for _, item := range strings.FieldsFunc(unquote(text), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		address := strings.TrimPrefix(strings.TrimRight(unquote(item), "/"), "dns:///")
		if scheme, rest, hasScheme := strings.Cut(address, "://"); hasScheme {
			if isSecure, isKnown := schemeNeedsTLS[strings.ToLower(scheme)]; isKnown {
				address, needsTLS = rest, needsTLS || isSecure
			}
		}
		endpoint, problem := parseAddress(address)
		if problem != "" { // options may follow, with secrets
			return nil, false, fmt.Errorf("invalid endpoint %+q: it %s", item[:strings.IndexAny(item+"=", "=?")], problem)
		}
		endpoints = append(endpoints, endpoint)
	}
	if endpoints == nil {
		err = errors.New("no endpoints: set HOST:PORT,...")
	}
	return endpoints, needsTLS, err
}

func unquote(text string) string {
	if strings.IndexAny(text, `"'`) == 0 && len(text) > 1 && strings.IndexByte(text[1:], text[0]) == len(text)-2 {
		return text[1 : len(text)-1]
	}
	return text
}

func parseAddress(address string) (endpoint, problem string) {
	start, end := 0, strings.Index(address+":", ":")
	if strings.HasPrefix(address, "[") && strings.Contains(address, "]") {
		start, end = 1, strings.Index(address, "]")+1
	}
	host, port := address[:end], address[end:]
	switch {
	case strings.Contains(address, "://"):
		return "", "has an unknown scheme: use HOST:PORT"
	case strings.ContainsAny(address, "/?"):
		return "", "has a path: use HOST:PORT"
	case strings.ContainsAny(address[start:], `["';=#$<\`) || strings.IndexFunc(address, isUnprintable) >= 0 || end > 255:
		return "", "is not HOST:PORT"
	case port == "" && strings.Trim(host, "0123456789-") == "":
		return "", "has no host: use HOST:PORT"
	case port == "":
		port = defaultPort
	case strings.Count(port, ":") > 1:
		return "", "has several colons: write an IPv6 address as [::1]:PORT"
	}
	if _, err := strconv.ParseUint(port[1:], 10, 16); err != nil || port[0] != ':' {
		return "", "has an invalid port: use HOST:PORT, with a number up to 65535"
	}
	if host == "" || host == "*" {
		host = "127.0.0.1"
	}
	return host + port, ""
}
