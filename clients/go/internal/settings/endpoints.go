package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const defaultPort = ":3362"

var schemeNeedsTLS = map[string]bool{"https": true, "grpcs": true, "tls": true, "http": false, "grpc": false, "tcp": false,
	"fencelock": false}

var (
	grpcScheme = regexp.MustCompile(`(?i)^(dns:///)+`)
	quoted     = regexp.MustCompile(`^("(\\.|[^"\\])*"|'[^']*')`)
	escape     = regexp.MustCompile(`\\(.)`)
)

// ParseEndpoints parses a list of [SCHEME://]HOST[:PORT], and returns each endpoint as HOST:PORT. needsTLS is true if a
// scheme requires TLS.
func ParseEndpoints(text string) (endpoints []string, needsTLS bool, err error) {
	// Check this before splitting the list, because a password may contain commas.
	if text = trim(text); strings.Contains(text, "@") {
		return nil, false, errors.New("an endpoint has a user name or password: give these in their own settings")
	}
	for _, item := range splitList(text) {
		address := grpcScheme.ReplaceAllString(strings.TrimRight(trim(item), "/"), "")
		if scheme, rest, hasScheme := strings.Cut(address, "://"); hasScheme {
			if isSecure, isKnown := schemeNeedsTLS[strings.ToLower(scheme)]; isKnown {
				address, needsTLS = rest, needsTLS || isSecure
			}
		}
		endpoint, problem := parseAddress(address)
		// The message quotes the item only up to the first "=" or "?", because what follows may be a secret.
		if problem != "" {
			return nil, false, fmt.Errorf("invalid endpoint %+q: it %s", item[:strings.IndexAny(item+"=", "=?")], problem)
		}
		endpoints = append(endpoints, endpoint)
	}
	if endpoints == nil {
		err = errors.New("no endpoints: set HOST:PORT,...")
	}
	return endpoints, needsTLS, err
}

func isSeparator(r rune) bool { return strings.ContainsRune(","+blanks, r) }

// splitList splits text at commas and white space. The whole list may be in quotes, and so may the beginning of each
// item.
func splitList(text string) (items []string) {
	if inside, rest := cutQuoted(text); rest == "" {
		text = inside
	}
	for text = strings.TrimLeftFunc(text, isSeparator); text != ""; text = strings.TrimLeftFunc(text, isSeparator) {
		inside, rest := cutQuoted(text)
		end := strings.IndexFunc(rest+",", isSeparator)
		items, text = append(items, inside+rest[:end]), rest[end:]
	}
	return items
}

func cutQuoted(text string) (inside, rest string) {
	found := quoted.FindString(text)
	if found == "" {
		return "", text
	}
	if inside = found[1 : len(found)-1]; found[0] == '"' {
		inside = escape.ReplaceAllString(inside, "$1")
	}
	return inside, text[len(found):]
}

func isNotASCII(r rune) bool { return r > '~' }

func isNotOfAddress(r rune) bool { return r <= ' ' || strings.ContainsRune(`["';,=#$<\`, r) }

func parseAddress(address string) (endpoint, problem string) {
	start, end := 0, strings.Index(address+":", ":")
	if strings.HasPrefix(address, "[") && strings.Contains(address, "]") {
		start, end = 1, strings.Index(address, "]")+1
	}
	host, port := address[:end], address[end:]
	switch {
	case strings.IndexFunc(address, isNotASCII) >= 0:
		return "", "has a character that is not ASCII: type the address again"
	case strings.Contains(address, "://"):
		return "", "has an unknown scheme: use HOST:PORT"
	case strings.ContainsAny(address, "/?"):
		return "", "has a path: use HOST:PORT"
	case strings.IndexFunc(address[start:], isNotOfAddress) >= 0 || end > 255:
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
