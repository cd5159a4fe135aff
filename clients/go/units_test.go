package fencelock

import (
	"log"
	"strings"
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
)

func TestAHoldTimeWithoutAUnitIsReported(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	for name, option := range map[string]func(time.Duration) LockOption{"MinHold": MinHold, "MaxHold": MaxHold} {
		for limit, isReported := range map[time.Duration]bool{time.Millisecond: true, 3600000: true, 0: false, time.Second: false} {
			logged.Reset()
			backend.Warnings.Range(func(format, _ any) bool {
				backend.Warnings.Delete(format)
				return true
			})
			if _, err := newLockOptions([]Member{{Name: "job"}}, []LockOption{option(limit)}); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(logged.String(), name+" is only "+limit.String()) != isReported {
				t.Errorf("%s(%v) logged %q", name, limit, logged.String())
			}
		}
	}
}
