package fencelock

import (
	"fmt"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
)

// checkUnit rejects a limit under a millisecond. A bare number counts as nanoseconds, so a time that was meant as seconds
// would protect nothing. A longer limit under a second causes only a warning, because a computed time, such as the rest
// of a period, can correctly be that short.
func checkUnit(option string, limit time.Duration) error {
	if limit > 0 && limit < time.Millisecond {
		return invalidArgument(option, fmt.Sprintf("%s is only %v: multiply it by a unit such as time.Second. For a "+
			"computed time, pass max(d, time.Millisecond)", option, limit))
	}
	if limit > 0 && limit < time.Second {
		backend.WarnOnce(option+" is only %v: did you forget a unit such as time.Second?", limit)
	}
	return nil
}
