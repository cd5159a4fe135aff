package backend

import (
	"log"
	"sync"
)

// Warnings has the formats of the warnings that this process has logged.
var Warnings sync.Map

// WarnOnce logs a warning, unless this process has already logged one with the same format.
func WarnOnce(format string, arguments ...any) {
	if _, isKnown := Warnings.LoadOrStore(format, nil); !isKnown {
		log.Printf("fencelock: "+format, arguments...)
	}
}
