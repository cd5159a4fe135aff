package settings

import (
	"fmt"
	"log"
	"os"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

const prefix = "FENCELOCK_"

var (
	variables = []string{"ENDPOINTS", "CREDENTIAL", "CREDENTIAL_FILE", "CA", "CERT", "KEY", "SERVER_NAME", "REDIS",
		"CLUSTER_ID"}
	// usualHead and usualTail match the words that other programs put before or after the names of such settings. They
	// help to recognize a misnamed variable.
	usualHead = regexp.MustCompile(`^(ACCESS|AUTH|CLIENT|DATA|SSL|TLS)_?`)
	usualTail = regexp.MustCompile(`_?(ADDR|ADDRESS|BUNDLE|CERT|FILE|NAME|PATH|URL)$`)
	// nodeOption matches the variables that resemble settings of clients, but are right in a node's container, where
	// clients run too. They only cause a warning.
	nodeOption = regexp.MustCompile(`^FENCELOCK_(CREDENTIALS|TLS_CA|TLS_CERT|TLS_KEY)$`)
	isChecked  atomic.Bool
)

// orVariable returns option, or the environment variable FENCELOCK_<name> if option is empty. In a set-user-ID or
// set-group-ID program, it ignores the environment.
func orVariable(option, name string) string {
	if option != "" || os.Geteuid() != os.Getuid() || os.Getegid() != os.Getgid() {
		return option
	}
	return os.Getenv(prefix + name)
}

// checkVariables refuses a variable that is nearly the name of a setting that has no value otherwise. A program that
// passes the setting itself may have read it from a variable of its own.
func checkVariables(o backend.Options) error {
	hasCredential := o.Credential+o.CredentialFile != ""
	given := map[string]bool{"ENDPOINTS": o.Endpoints != "", "CREDENTIAL": hasCredential,
		"CREDENTIAL_FILE": hasCredential, "CA": o.CA != "", "CERT": o.Cert != "", "KEY": o.Key != "",
		"SERVER_NAME": o.ServerName != ""}
	mayWarn := !isChecked.Swap(true)
	for _, entry := range os.Environ() {
		typed, _, _ := strings.Cut(entry, "=")
		meant := meantBy(typed)
		if meant == "" || given[meant] || isSet(meant) || orVariable("", typed[len(prefix):]) == "" {
			continue
		}
		doubt := fmt.Sprintf("the environment variable %s is not a client setting: did you mean %s?", typed, prefix+meant)
		if !nodeOption.MatchString(typed) {
			return fault.NewInvalid("environment", "%s Rename or unset it", doubt)
		}
		if mayWarn {
			log.Printf("fencelock: %s", doubt)
		}
	}
	return nil
}

func isSet(name string) bool {
	_, ok := os.LookupEnv(prefix + name)
	return ok || name == "CREDENTIAL" && isSet("CREDENTIAL_FILE")
}

func meantBy(typed string) string {
	if !strings.HasPrefix(typed, prefix) || typed == prefix+"REDIS_CERT" {
		return ""
	}
	typed = strings.ToUpper(typed[len(prefix):])
	for _, name := range variables {
		edits := 1
		if len(typed) <= 2 { // CI is no misspelling of CA.
			edits = 0
		} else if len(name) >= 7 {
			edits = 2
		}
		if isWithinEdits(typed, name, edits) || usualHead.ReplaceAllString(typed, "") == name ||
			usualTail.ReplaceAllString(typed, "") == name {
			return name
		}
	}
	return ""
}

func isWithinEdits(a, b string, edits int) bool {
	switch {
	case edits < 0 || a == "" || b == "":
		return len(a)+len(b) <= edits
	case a[0] == b[0]:
		return isWithinEdits(a[1:], b[1:], edits)
	}
	return isWithinEdits(a[1:], b, edits-1) || isWithinEdits(a, b[1:], edits-1) || isWithinEdits(a[1:], b[1:], edits-1)
}
