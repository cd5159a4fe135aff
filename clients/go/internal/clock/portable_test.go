package clock

import (
	"testing"
	"time"
)

func TestASuspensionCountsAlsoAfterTheClockWasSetBack(t *testing.T) {
	var c sleepCounter
	for _, step := range []struct{ monotonic, wall, now time.Duration }{{1, 1, 1}, {2, 62, 62}, {3, -500, 63}, {4, -439, 124}} {
		if now := c.add(step.monotonic*time.Second, step.wall*time.Second); now != step.now*time.Second {
			t.Fatal(step, now)
		}
	}
}
