package rpc

import (
	"hash/maphash"
	"sort"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
)

// The attempts of a channel race by the rules D1 to D6 of libfencelock's failover.h, which explains these values.
const (
	budgetMax      = 5 * time.Second
	gapPart        = 20
	unfitDelayPart = 5
	gapMin         = 100 * time.Millisecond
	gapMax         = 2 * time.Second
	quickAttempts  = 8
	timeoutsMax    = 5
	forgetAfter    = 10 * time.Second
	recheckMin     = 25 * time.Millisecond
	trialTime      = 2 * time.Second
)

// attempt connects to one endpoint.
type attempt struct {
	turn      int
	dialledAt clock.Time
	timeout   time.Duration // for each address
	cancel    func()
	silent    *Link // awaits the answer to its first probe; nil: none does
}

// race says when and where to dial. It has no I/O, clock or mutex.
type race struct {
	budget time.Duration // how long callers can wait
	seed   maphash.Seed

	attempts               []*attempt // oldest first
	turn                   int        // of the next attempt; selects its endpoint and address
	dialledAt, pausedUntil clock.Time
	extra                  int // attempts that joined others, since a call last had a message
	failed                 int // since the last winner
}

// A holder has half of its TTL left when it leaves a silent gateway.
func newRace(ttl, timeout time.Duration) race {
	return race{budget: clock.Min(clock.Min(ttl/2, timeout), budgetMax), seed: maphash.MakeSeed(), turn: int(clock.Random() >> 48)}
}

// In one order for all, the clients of a lost zone would all meet at the next gateway.
func (r *race) endpointOf(turn int, endpoints []string) string {
	order := append([]string(nil), endpoints...)
	sort.Slice(order, func(a, b int) bool { return maphash.String(r.seed, order[a]) < maphash.String(r.seed, order[b]) })
	return order[turn%len(order)]
}

func (r *race) firstGap() time.Duration { return clock.Max(r.budget/gapPart, gapMin) }

func (r *race) countAccepted() (n int) {
	for _, a := range r.attempts {
		if a.silent != nil && a.silent.isAccepted.Load() {
			n++
		}
	}
	return n
}

// A host that accepts and says nothing may be short of CPU, or we may be. More handshakes would make that worse.
func (r *race) nextDial() clock.Time {
	if len(r.attempts) == 0 {
		return 0
	}
	gap, brake := r.firstGap(), 2*r.firstGap()*time.Duration(r.countAccepted())
	for i := quickAttempts; i <= r.extra && gap < gapMax; i++ {
		gap *= 2
	}
	newest := r.attempts[len(r.attempts)-1]
	return clock.Max(r.pausedUntil, newest.dialledAt+clock.Min(clock.Max(gap, brake), gapMax))
}

// The attempts before this turn have all failed.
func (r *race) firstOpenTurn() int {
	if len(r.attempts) == 0 {
		return r.turn
	}
	return r.attempts[0].turn
}

func (r *race) add(now clock.Time, cancel func()) *attempt {
	if now >= r.dialledAt+forgetAfter {
		r.extra = 0
	}
	if len(r.attempts) != 0 {
		r.extra++
	}
	// With a fixed timeout, a crowd of clients would give up each handshake just before its end.
	timeout := connectTimeout * clock.Min(time.Duration(1+r.countAccepted()), timeoutsMax)
	a := &attempt{turn: r.turn, dialledAt: now, timeout: timeout, cancel: cancel}
	r.attempts, r.turn, r.dialledAt = append(r.attempts, a), r.turn+1, now
	return a
}

// The pause after a round of refusals applies while an attempt is open. Otherwise the callers fail, and pause themselves.
func (r *race) fail(now clock.Time, failed *attempt, endpoints int) {
	var open []*attempt
	for _, a := range r.attempts {
		if a != failed {
			open = append(open, a)
		}
	}
	if r.attempts = open; failed.turn+1 != r.turn {
		return // it has had its successor already
	}
	if r.failed++; r.failed%endpoints == 0 {
		r.pausedUntil = now + r.firstGap()
	}
}

func (r *race) end() {
	for _, a := range r.attempts {
		a.cancel()
	}
	r.attempts, r.failed, r.pausedUntil = nil, 0, 0
}
