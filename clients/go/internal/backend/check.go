package backend

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func invalid(field, problem string) error { return fault.NewInvalid(field, "%s %s", field, problem) }

// Check finds without a cluster what libfencelock refuses, too.
func Check(r *wire.AcquireRequest) error {
	switch {
	case r.Name == "":
		return invalid("name", "is empty")
	case len(r.Name) > 512:
		return invalid("name", "is longer than 512 bytes")
	case !utf8.ValidString(r.Name):
		return invalid("name", "is not valid UTF-8")
	case strings.IndexFunc(r.Name, unicode.IsControl) >= 0:
		return invalid("name", "has a control character")
	case r.Mode == wire.Counted && (r.Limit == 0 || r.Limit > 1_000_000):
		return invalid("limit", "must be between 1 and 1,000,000")
	case r.Mode != wire.Counted && r.Limit != 0:
		return invalid("limit", "can be set only for counted locks")
	case r.Tier == wire.Fast && r.Mode != wire.Exclusive:
		return invalid("mode", "must be exclusive on the fast tier")
	case r.MinHold > 10*time.Minute:
		return invalid("min_hold_ms", "must be at most 600,000")
	case r.Tier == wire.Fast && r.MinHold != 0:
		return invalid("min_hold_ms", "can be set only on the strict tier")
	}
	return nil
}
