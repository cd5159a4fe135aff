package backend

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

const leaseMax = 30 * 24 * time.Hour

func invalid(field, problem string) error { return fault.NewInvalid(field, "%s %s", field, problem) }

// Check validates the request without contacting the cluster. libfencelock would reject the same requests.
func (r *Request) Check() error {
	if err := checkParts(r.Locks); err != nil {
		return err
	}
	switch isFast := r.Tier == wire.Fast; {
	case isFast && r.Mode != wire.Exclusive:
		return invalid("mode", "must be EXCLUSIVE with tier FAST")
	case isFast && r.MinHold != 0:
		return invalid("min_hold_ms", "is only valid for tier STRICT")
	case isFast && r.StrictOption() != "":
		return invalid(r.StrictOption(), "is only valid for tier STRICT")
	case r.MinHold > leaseMax:
		return invalid("min_hold_ms", "must be at most 2592000000 ms (30 days)")
	case len(r.Value) > 1024:
		return invalid("value", "is longer than 1024 bytes")
	case !utf8.ValidString(r.Value) || strings.Contains(r.Value, "\x00"):
		return invalid("value", "is not valid UTF-8, or contains a zero byte")
	case r.NewestOnly && len(r.Locks) > 1:
		return invalid("newest_only", "is not valid for a set")
	case r.NewestOnly && r.Wait > leaseMax:
		return invalid("wait_ms", "must be at most 30 days with newest_only")
	case r.IsLease() && r.MaxHold != 0:
		return invalid("max_hold_ms", "is not valid for a lease: take a shorter lease, and extend it")
	}
	return nil
}

// CheckLease checks the length of a lease or an extension.
func CheckLease(length time.Duration) error {
	if length < time.Second || length > leaseMax {
		return invalid("lease_ms", "must be from 1000 to 2592000000 ms (30 days)")
	}
	return nil
}

// CheckForceRelease rejects an invalid name, and a reason that could not be sent to the server unchanged.
func CheckForceRelease(r wire.ForceRelease) error {
	if !utf8.ValidString(r.Reason) || strings.Contains(r.Reason, "\x00") {
		return invalid("reason", "is not valid UTF-8, or contains a zero byte")
	}
	return checkParts([]wire.Part{{Name: r.Name, Mode: wire.Exclusive}})
}

func checkParts(parts []wire.Part) error {
	if len(parts) == 0 || len(parts) > 64 {
		return invalid("names", "must list 1 to 64 locks")
	}
	isListed, permits := map[string]bool{}, uint32(0)
	for _, p := range parts {
		switch {
		case p.Name == "":
			return invalid("name", "is empty")
		case len(p.Name) > 512:
			return invalid("name", "is longer than 512 bytes")
		case !utf8.ValidString(p.Name):
			return invalid("name", "is not valid UTF-8")
		case strings.IndexFunc(p.Name, unicode.IsControl) >= 0:
			return invalid("name", "has a control character")
		case p.Mode == 0:
			return invalid("mode", `must be "exclusive", "shared" or "counted"`)
		case p.Mode == wire.Counted && (p.Limit == 0 || p.Limit > 1_000_000):
			return invalid("limit", "must be from 1 to 1000000 in mode COUNTED")
		case p.Mode != wire.Counted && p.Limit != 0:
			return invalid("limit", "is only valid in mode COUNTED")
		case p.Take > p.Limit:
			return invalid("take", "must be from 1 to the limit")
		case isListed[p.Name]:
			return invalid("names", "has a name twice: "+p.Name)
		}
		isListed[p.Name] = true
		if permits += p.Take; p.Mode == wire.Counted && p.Take == 0 {
			permits++
		}
	}
	if len(parts) > 1 && permits > 4000 {
		return invalid("take", "must add up to at most 4000 permits for all names in one request")
	}
	return nil
}
