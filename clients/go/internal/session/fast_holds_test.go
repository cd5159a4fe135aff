package session

import (
	"strings"
	"testing"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func TestAResumeNamesAllFastLocksInPagesThatFitAMessage(t *testing.T) {
	s, strict := newWaiter(t)
	s.at(600, grant(strict), "granted")
	for token := uint64(1); token <= 250; token++ {
		r := &Request{Owner: s, Wanted: wire.AcquireRequest{Name: strings.Repeat("n", 512), Tier: wire.Fast}}
		s.at(600, func() { s.Acquire(r) }, "Acquire")
		s.at(600, response{Acquired: &wire.Acquired{RequestID: r.Wanted.RequestID,
			Response: wire.AcquireResponse{Granted: true, FastToken: 1<<52 + token}}}, "granted")
	}
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	if first := s.last.FastHolds; first == nil || len(first.Holds) != 100 || !first.More {
		t.Fatal("the resume lacks its first page")
	}
	s.at(710, response{FastHoldsWanted: &wire.Empty{}}, "FastHolds FastHolds FastHolds")

	tokens := map[uint64]bool{}
	for i, page := range s.fastHolds() {
		if size := len(wire.Marshal(page)); size > 60000 || page.More != (i < 2) {
			t.Fatalf("page %d has %d bytes, and More is %v", i, size, page.More)
		}
		for _, hold := range page.Holds {
			tokens[hold.FastToken] = true
		}
	}
	if len(tokens) != 250 {
		t.Fatal(len(tokens), "locks are named")
	}
}

func TestEachStreamAnnouncesThatResumesNameTheFastLocks(t *testing.T) {
	s, _ := newWaiter(t)
	s.at(600, broken, "drop")
	if s.at(700, nil, "Resume"); !s.last.ResumesWithFastHolds {
		t.Fatal("the resume lacks the announcement")
	}
	s.Abandon()
	if s.at(800, func() { s.Acquire(&Request{Owner: s}) }, "Open"); !s.last.ResumesWithFastHolds {
		t.Fatal("the opening lacks the announcement")
	}
}

func TestAGatewayThatAsksForFastLocksIsNotSilent(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	if s.last.FastHolds == nil {
		t.Fatal("the resume does not say that it has no fast locks")
	}
	s.at(2000, response{FastHoldsWanted: &wire.Empty{}}, "FastHolds")
	s.at(3999, nil, "")
	s.at(4000, nil, "keep")
}
