package clock

import (
	"sync"
	"time"
)

// Smaller jumps come from the resolution of the two clocks. The guard of a lease covers them.
const jumpMin = 20 * time.Millisecond

// sleepCounter takes each forward jump of the wall clock for a suspension. So setting the clock forward can end a lease
// early, and setting it back extends none.
type sleepCounter struct{ skew, slept time.Duration }

func (c *sleepCounter) add(monotonic, wall time.Duration) Time {
	if jump := wall - monotonic - c.skew; jump >= jumpMin {
		c.slept += jump
	}
	c.skew = wall - monotonic
	return monotonic + c.slept
}

var (
	start   = time.Now()
	mutex   sync.Mutex
	counter sleepCounter
)

func portableNow() Time {
	mutex.Lock()
	defer mutex.Unlock()
	now := time.Now()
	return counter.add(now.Sub(start), now.Round(0).Sub(start))
}
