package clock

import (
	"hash/maphash"
	"time"
)

// Backoff gives all pauses before a retry. They are random, so that clients do not retry together.
type Backoff struct {
	Least       time.Duration
	First, Most time.Duration // the longest pause is First, and doubles with each failure up to Most
}

// Pause takes the number of earlier failures in a row.
func (b Backoff) Pause(failures int) time.Duration {
	longest := b.First
	for ; failures > 0 && longest < b.Most; failures-- {
		longest *= 2
	}
	return b.Least + time.Duration(Random()%uint64(Min(longest, b.Most)-b.Least+1))
}

// Random differs between processes. That of math/rand does not, before Go 1.20.
func Random() uint64 { return new(maphash.Hash).Sum64() }
