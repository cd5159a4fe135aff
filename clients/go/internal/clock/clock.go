// Package clock has the clock of leases, and pauses. Go's own monotonic clock and its timers stop while the machine is
// suspended, but a lease runs on.
package clock

import (
	"context"
	"math"
	"time"
)

// Time counts from an arbitrary start.
type Time = time.Duration

// Never is later than every Time.
const Never Time = math.MaxInt64

// Min returns the earlier time, or the shorter duration.
func Min(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// Max returns the later time, or the longer duration.
func Max(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}

// Sleep ends early when ctx ends or `wake`, which may be nil, is closed. It says whether ctx is still alive.
func Sleep(ctx context.Context, pause time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
