package backend

import (
	"log"
	"sync"
)

var warnings sync.Map

// WarnOnce logs each text once in a process.
func WarnOnce(text string) {
	if _, isKnown := warnings.LoadOrStore(text, nil); !isKnown {
		log.Print("fencelock: ", text)
	}
}

// Kind names the locks that cannot use all options, for a warning. It is empty for a strict lock in a session.
type Kind string

// KindOf takes the fencing token of the grant: a cluster without Redis grants a strict lock instead of a fast one.
func (r *Request) KindOf(token uint64) Kind {
	if r.IsLease() {
		return "a lease"
	} else if token == 0 {
		return "a fast lock"
	}
	return ""
}

// WarnOfUnused is for an option that only a strict lock in a session has.
func (k Kind) WarnOfUnused(option string) {
	if k != "" {
		WarnOnce(option + " has no effect on " + string(k))
	}
}
