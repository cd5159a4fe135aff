package session

import (
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func offering(opened response) response {
	opened.Opened.PromisesReleases = true
	return opened
}

func promise(r *Request) response {
	return response{Promised: &wire.ReleaseAnswer{RequestID: r.Wanted.RequestID}}
}

func commit(r *Request) response {
	return response{Released: &wire.ReleaseAnswer{RequestID: r.Wanted.RequestID}}
}

// newOfferedWaiter is like newWaiter, at a gateway that offers promises.
func newOfferedWaiter(t *testing.T) (*story, *Request) {
	s := &story{t: t}
	s.Session = New(wire.SessionOptions{TTL: 12 * time.Second}, s)
	r := &Request{Owner: s}
	s.at(0, func() { s.Acquire(r) }, "Open")
	s.at(0, offering(page("", "")), "Acquire")
	return s, r
}

func newPromise(t *testing.T) (*story, *Request) {
	s, r := newOfferedWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(600, func() { s.Release(r) }, "Release")
	s.at(600, promise(r), "ended:")
	return s, r
}

func (s *story) expectAcceptsPromise(expected bool) {
	if s.t.Helper(); s.last.Release.AcceptsPromise != expected {
		s.t.Fatalf("AcceptsPromise is not %v", expected)
	}
}

func TestOnlyTheOrdinaryReleaseOfAStrictLockAcceptsAPromise(t *testing.T) {
	for _, kind := range []string{"ordinary", "fast", "given up", "withdrawn"} {
		t.Run(kind, func(t *testing.T) {
			s, r := newOfferedWaiter(t)
			granted, release, sent := grant(r), s.Release, "Release"
			switch kind {
			case "fast":
				granted.Acquired.Response = wire.AcquireResponse{Granted: true, FastToken: 7}
			case "given up":
				r.GiveUp = wire.NoProgress
			case "withdrawn":
				r.Wanted.MinHold, release, sent = 1, s.Withdraw, "Withdraw Release"
			}
			s.at(600, granted, "granted")
			s.at(600, func() { release(r) }, sent)
			s.expectAcceptsPromise(kind == "ordinary")
		})
	}
}

func TestEachStreamDecidesWhetherAReleaseAcceptsAPromise(t *testing.T) {
	s, r := newOfferedWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(600, func() { s.Release(r) }, "Release")
	for _, opened := range []response{page("", "", r), offering(page("", "", r))} {
		s.at(s.now/time.Millisecond, broken, "drop")
		s.at(s.now/time.Millisecond+100, nil, "Resume")
		s.at(s.now/time.Millisecond, opened, "Heartbeat Release")
		s.expectAcceptsPromise(opened.Opened.PromisesReleases)
	}
}

func TestAPromiseIsTheLastThatTheOwnerHears(t *testing.T) {
	for name, next := range map[string]func(*story, *Request){
		"another promise": func(s *story, r *Request) { s.at(700, promise(r), "") },
		"the commit":      func(s *story, r *Request) { s.at(700, commit(r), "") },
		"a refusal": func(s *story, r *Request) {
			s.at(700, response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 9, Reason: "STALE_TOKEN"}}, "")
		},
		"a loss in a set": func(s *story, r *Request) {
			r.Wanted.Locks = make([]wire.Part, 2)
			s.at(700, response{Lost: &wire.Lost{Name: "a", RequestID: r.Wanted.RequestID, Token: 7}}, "")
		},
		"the end of the lease": func(s *story, _ *Request) { s.at(12000, nil, "drop") },
	} {
		t.Run(name, func(t *testing.T) { next(newPromise(t)) })
	}
}

func TestAPromiseForALockThatIsStillHeldIsIgnored(t *testing.T) {
	s, r := newOfferedWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(600, promise(r), "")
}

func TestAPromisedReleaseIsRepeatedBeforeTheFirstHeartbeatUntilItsCommit(t *testing.T) {
	s, r := newPromise(t)
	s.at(600, func() { s.Acquire(&Request{Owner: s}) }, "Acquire")
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	s.at(700, offering(page("", "", r)), "Release Heartbeat Acquire")
	s.at(700, commit(r), "")
	s.at(700, broken, "drop")
	s.at(800, nil, "Resume")
	s.at(800, offering(page("", "")), "Heartbeat Acquire")
}

func TestANewLeaderGetsTheHeartbeatThatItWants(t *testing.T) {
	s, r := newPromise(t)
	list := page("", "", r)
	list.Opened.WantsHeartbeat = true
	s.at(700, list, "Heartbeat")
	s.at(700, list, "")
	s.at(710, response{Ack: &wire.Heartbeat{Seq: 1}}, "Heartbeat")
	s.at(720, response{Ack: &wire.Heartbeat{Seq: 2}}, "")
}

func TestAnOpenPromiseCanExplainAFullQuotaButNoRateLimit(t *testing.T) {
	for _, reason := range []string{"RATE_LIMITED", "OVER_QUOTA"} {
		s, _ := newPromise(t)
		r := &Request{Owner: s}
		s.at(600, func() { s.Acquire(r) }, "Acquire")
		s.at(600, response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 8, Reason: reason}}, "ended:"+reason)
		if r.HasOvertaken != (reason == "OVER_QUOTA") {
			t.Fatal(reason, r.HasOvertaken)
		}
	}
}

func TestAnOpenPromiseLeavesASilentGateway(t *testing.T) {
	s, _ := newPromise(t)
	s.hangs = true
	s.at(850, nil, "probe")
	s.at(1100, nil, "Heartbeat keep")
}

func TestAnOpenPromiseSetsAsideThePatienceOfEarlierFaults(t *testing.T) {
	s, r := newOfferedWaiter(t)
	s.at(600, grant(r), "granted")
	s.silence.setPatience(2 * time.Second)
	s.at(600, func() { s.Release(r) }, "Release")
	s.at(600, promise(r), "ended:")
	s.hangs = true
	s.at(850, nil, "probe")
}

func TestThePatienceOfEarlierFaultsReturnsWithTheCommit(t *testing.T) {
	s, r := newOfferedWaiter(t)
	s.at(600, grant(r), "granted")
	s.silence.setPatience(2 * time.Second)
	s.at(600, func() { s.Release(r) }, "Release")
	s.at(600, promise(r), "ended:")
	s.at(600, commit(r), "")
	s.hangs = true
	s.at(600, func() { s.Acquire(&Request{Owner: s}) }, "Acquire")
	s.at(1500, nil, "")
}

func TestAnOpenPromiseLeavesAGatewayWithoutALeader(t *testing.T) {
	s, r := newPromise(t)
	s.at(800, response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 14, Reason: "NO_LEADER"}}, "drop")
	s.at(900, nil, "Resume")
	s.at(900, offering(page("", "", r)), "Release Heartbeat")
}

func TestACloseRepeatsAnOpenPromiseAndWaitsForTheCluster(t *testing.T) {
	s, r := newPromise(t)
	s.at(600, s.Close, "Close")
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	if s.at(700, offering(page("", "", r)), "Release Heartbeat Close"); !s.IsLive() {
		t.Fatal("the close has not waited for its answer")
	}
}

func TestOnlyAnAcquireBetweenAPromiseAndItsCommitCanOvertakeTheRelease(t *testing.T) {
	s, r := newOfferedWaiter(t)
	earlier, later, last := &Request{Owner: s}, &Request{Owner: s}, &Request{Owner: s}
	s.at(600, grant(r), "granted")
	s.at(600, func() { s.Release(r); s.Acquire(earlier) }, "Release Acquire")
	s.at(600, promise(r), "ended:")
	s.at(600, func() { s.Acquire(later); s.Acquire(last) }, "Acquire Acquire")
	s.at(600, promise(r), "")
	refuse := func(r *Request) {
		s.Step(s.now, func() { s.Receive(&response{Acquired: &wire.Acquired{RequestID: r.Wanted.RequestID}}) })
	}
	refuse(earlier)
	refuse(later)
	s.at(600, commit(r), "")
	refuse(last)
	if earlier.HasOvertaken || !later.HasOvertaken || last.HasOvertaken {
		t.Fatal(earlier.HasOvertaken, later.HasOvertaken, last.HasOvertaken)
	}
}
