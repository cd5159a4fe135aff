package clock

import (
	"testing"
	"time"
)

func TestAPauseDoublesUpToItsLimit(t *testing.T) {
	for failures, limit := range map[int]time.Duration{0: 3, 1: 6, 2: 10, 1000: 10} {
		shortest, longest := Never, time.Duration(0)
		for i := 0; i < 1000; i++ {
			pause := Backoff{Least: 2, First: 3, Most: 10}.Pause(failures)
			shortest, longest = Min(shortest, pause), Max(longest, pause)
		}
		if shortest != 2 || longest != limit {
			t.Error(failures, shortest, longest)
		}
	}
}
