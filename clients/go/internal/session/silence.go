package session

import (
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
)

const (
	silencePatienceMin = 250 * time.Millisecond
	silenceRoundTrips  = 4
)

// silence notices a gateway that hangs, by the rules of libfencelock's silence.h. After `patience` without an answer, the
// client sends a probe, which the gateway answers by itself. After as long again, it uses another gateway.
type silence struct {
	patience   time.Duration
	owed       int  // answers to what was sent since the last probe
	isProbeOut bool // and nothing has arrived since
	since      clock.Time
}

func (s *silence) setPatience(patience time.Duration) {
	s.patience = clock.Min(clock.Max(patience, silencePatienceMin), patienceMax)
}

// The opening is the first measurement, and has several round trips already.
func (s *silence) opened(took time.Duration) {
	s.owed, s.isProbeOut = 0, false
	s.setPatience(clock.Max(s.patience, took))
}

// One measurement changes little: it may include an election, or be a lucky one under overload.
func (s *silence) measured(roundTrip time.Duration) {
	s.setPatience(clock.Min(clock.Max(silenceRoundTrips*roundTrip, s.patience*7/8), s.patience*2))
}

func (s *silence) sent(now clock.Time) {
	if s.owed == 0 && !s.isProbeOut {
		s.since = now
	}
	s.owed++
}

// The answer to an earlier message is due, even if a probe has excused it.
func (s *silence) expected(since clock.Time) {
	if s.owed == 0 { // otherwise its message may still be counted
		s.sent(since)
	}
}

// One probe stands for all earlier messages, so a long wait in a queue costs only one.
func (s *silence) probed(now clock.Time) { s.owed, s.isProbeOut, s.since = 0, true, now }

func (s *silence) heard(now clock.Time, isAnswer bool) {
	if isAnswer && s.owed > 0 {
		s.owed--
	}
	s.isProbeOut, s.since = false, now
}

// Otherwise the clients of overloaded gateways would add a storm of handshakes to the load.
func (s *silence) switched() { s.setPatience(2 * s.patience) }

func (s *silence) due() clock.Time { return dueIf(s.owed > 0 || s.isProbeOut, s.since+s.patience) }
