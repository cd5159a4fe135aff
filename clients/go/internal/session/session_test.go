package session

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// story drives a Session through a scripted sequence of events, and records what the session does. The tests normally
// use a TTL of 12 s, which gives a lease of just over 11,642 ms.
type story struct {
	*Session
	t     *testing.T
	trace []string
	last  wire.SessionRequest
	hangs bool // If hangs is true, the gateway ignores probes. Otherwise it answers each probe at once.
}

func (s *story) note(words ...any)    { s.trace = append(s.trace, fmt.Sprint(words...)) }
func (s *story) Connect()             {}
func (s *story) Drop(bool)            { s.note("drop") }
func (s *story) Keep() bool           { s.note("keep"); return true }
func (s *story) DropKept(bool)        { s.note("drop-kept") }
func (s *story) Granted()             { s.note("granted") }
func (s *story) Contended()           { s.note("contended") }
func (s *story) Lost(loss fault.Loss) { s.note("lost:", loss.Cause.Name) }
func (s *story) Ended(err error)      { s.note("ended:", fault.Of(err).Reason) }

func (s *story) Probe() {
	if s.hangs {
		s.note("probe")
	} else {
		s.ProbeAnswered()
	}
}

func (s *story) Send(m wire.SessionRequest) {
	s.last = m
	if m.Cancel != nil && m.Cancel.Withdraw {
		s.note("Withdraw")
		return
	}
	for i, message := 0, reflect.ValueOf(m); i < message.NumField(); i++ {
		if field := message.Field(i); field.Kind() == reflect.Pointer && !field.IsNil() {
			s.note(message.Type().Field(i).Name)
			return
		}
	}
}

type response = wire.SessionResponse

func (s *story) at(ms time.Duration, event any, expected string) {
	s.t.Helper()
	s.trace = nil
	s.Step(ms*time.Millisecond, func() {
		switch event := event.(type) {
		case response:
			s.Receive(&event)
		case error:
			s.Fail(event)
		case func():
			event()
		}
	})
	if got := strings.Join(s.trace, " "); got != expected {
		s.t.Fatalf("%q instead of %q", got, expected)
	}
}

func (s *story) expectLeaseEnd(ms int64) {
	if s.t.Helper(); s.LeaseEnd().Milliseconds() != ms {
		s.t.Fatal("the lease ends at", s.LeaseEnd())
	}
}

func page(token, next string, holds ...*Request) response {
	opened := &wire.Opened{SessionID: "s", TTL: 12 * time.Second, Page: token, NextPage: next}
	for _, r := range holds {
		opened.Holds = append(opened.Holds, wire.KnownHold{RequestID: r.Wanted.RequestID, Token: 7})
	}
	return response{Opened: opened}
}

func grant(r *Request) response {
	return response{Acquired: &wire.Acquired{RequestID: r.Wanted.RequestID, Response: wire.AcquireResponse{Granted: true, Token: 7}}}
}

func busy(r *Request) response {
	return response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 8, Reason: "BUSY", RetryAfter: time.Second}}
}

var broken = fault.New(fault.Unreachable, "", "broken")

func newWaiter(t *testing.T) (*story, *Request) {
	s := &story{t: t}
	s.Session = New(wire.SessionOptions{TTL: 12 * time.Second}, s)
	r := &Request{Owner: s}
	s.at(0, func() { s.Acquire(r) }, "Open")
	s.at(500, page("", ""), "Acquire")
	return s, r
}

func TestOnlyItsOwnAcknowledgementExtendsTheLeaseFromTheSendTime(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(3999, nil, "")
	s.at(4000, nil, "Heartbeat")
	s.at(6000, nil, "keep")
	s.at(6100, nil, "Resume")
	s.at(7000, page("", "", r), "drop-kept Heartbeat")
	s.at(7100, response{Ack: &wire.Heartbeat{Seq: 1}}, "")
	s.expectLeaseEnd(11642)
	s.at(8000, response{Ack: &wire.Heartbeat{Seq: 2}}, "")
	s.expectLeaseEnd(18642)
	s.at(18642, nil, "Heartbeat")
	s.at(18643, response{Ack: &wire.Heartbeat{Seq: 3}}, "drop lost:lease ended:SESSION_GONE")
	s.expectLeaseEnd(0)
}

func (s *story) fromKept(m response) func() {
	return func() {
		s.ReturnToKept()
		s.Receive(&m)
	}
}

func ack(seq uint64) response { return response{Ack: &wire.Heartbeat{Seq: seq}} }

func (s *story) untilSecondStream() {
	s.at(4000, nil, "Heartbeat")
	s.at(6000, nil, "keep")
	s.at(6100, nil, "Resume")
}

func TestAClientThatReadsEachAnswerLateKeepsItsLock(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(4000, nil, "Heartbeat")
	for seq, sent := uint64(1), time.Duration(4000); seq < 9; seq, sent = seq+1, sent+5000 {
		s.at(sent+2000, nil, "keep")
		s.at(sent+2100, nil, "Resume")
		s.at(sent+5000, s.fromKept(ack(seq)), "drop Heartbeat")
		s.expectLeaseEnd(int64(sent) + 11642)
	}
}

func TestAKeptStreamGetsOnlyTheRequestsThatItLacks(t *testing.T) {
	s, _ := newWaiter(t)
	cancelled := &Request{Owner: s}
	s.at(600, func() { s.Acquire(cancelled) }, "Acquire")
	s.untilSecondStream()
	s.at(6200, func() { s.Withdraw(cancelled) }, "")
	s.at(6300, s.fromKept(ack(1)), "drop Heartbeat Acquire Cancel")
}

func TestAKeptStreamWithoutAnAcknowledgementIsLeftAgain(t *testing.T) {
	s, r := newWaiter(t)
	s.untilSecondStream()
	s.at(6200, func() { s.Acquire(&Request{Owner: s}) }, "")
	r.Wanted.Tier = wire.Fast
	s.at(6300, s.fromKept(grant(r)), "drop granted keep")
	s.at(6400, nil, "Resume")
	s.at(6500, page("", "", r), "drop-kept Heartbeat Acquire")
}

func TestACloseIsRepeatedUntilItIsConfirmed(t *testing.T) {
	s, _ := newWaiter(t)
	s.at(600, s.Close, "Close")
	now := time.Duration(700)
	for _, err := range []error{fault.New(fault.Unreachable, "", "reset"), fault.New(fault.NoLeader, "NO_LEADER", "cut off"),
		fault.New(fault.NoLeader, "STREAM_REPLACED", "replaced")} {
		s.at(now, err, "drop")
		now += 600
		s.at(now, nil, "Resume")
		s.at(now, page("", ""), "Heartbeat Close")
	}
	s.Step(now*time.Millisecond, func() { s.Fail(ErrStreamEnded) })
	if s.IsLive() {
		t.Fatal("the session is still open")
	}
}

func TestAKeptStreamClosesTheSessionWhenItAnswers(t *testing.T) {
	s, _ := newWaiter(t)
	s.untilSecondStream()
	s.at(6200, s.Close, "")
	s.at(6300, s.fromKept(ack(1)), "drop Close")
}

// Opening the session took 500 ms, so the client initially waits that long for an answer.
func TestAGatewayThatIgnoresARequestAndAProbeIsLeft(t *testing.T) {
	s, _ := newWaiter(t)
	s.hangs = true
	s.at(999, nil, "")
	s.at(1000, nil, "probe")
	s.at(1499, nil, "")
	s.at(1500, nil, "Heartbeat keep")
	s.at(1600, nil, "Resume")
	s.at(1600, page("", ""), "drop-kept Heartbeat Acquire")
	s.at(2599, nil, "")
	s.at(2600, nil, "probe")
}

func TestATTLThatIsTooShortForAnAnswerIsNamed(t *testing.T) {
	s := &story{t: t}
	s.Session = New(wire.SessionOptions{TTL: 3 * time.Second}, s)
	s.at(0, func() { s.Acquire(&Request{Owner: s}) }, "Open")
	s.at(500, nil, "keep")
	if got := s.ConnectionError().Error(); !strings.Contains(got, "500 ms (a sixth of the TTL)") {
		t.Fatal(got)
	}
}

func TestALongWaitCostsOneProbeAndAHolderNone(t *testing.T) {
	s, r := newWaiter(t)
	s.hangs = true
	s.at(1000, nil, "probe")
	s.at(1001, s.ProbeAnswered, "")
	s.at(3999, nil, "")
	s.at(3999, grant(r), "granted")
	s.at(4000, nil, "Heartbeat")
	s.at(5999, nil, "")
}

func TestEachWaitThatEndsWithoutAnAnswerCausesOneProbe(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, grant(r), "granted")
	for _, wait := range []time.Duration{2200 * time.Millisecond, time.Second} {
		s.at(600, func() { s.Acquire(&Request{Owner: s, Wanted: wire.AcquireRequest{Wait: wait}}) }, "Acquire")
	}
	s.at(1100, nil, "") // the gateway answers the first probe
	s.hangs = true
	if s.Next() != 1850*time.Millisecond {
		t.Fatal("the next step is at", s.Next())
	}
	s.at(2099, nil, "")
	s.at(2100, nil, "probe")
	s.at(2101, s.ProbeAnswered, "")
	s.at(3299, nil, "")
	s.at(3300, nil, "probe")
	s.at(3800, nil, "Heartbeat keep")
}

func TestAGatewayThatIgnoresACancelIsLeft(t *testing.T) {
	s, r := newWaiter(t)
	s.at(1000, nil, "")
	s.hangs = true
	s.at(2000, func() { s.Withdraw(r) }, "Cancel")
	s.at(2499, nil, "")
	s.at(2500, nil, "probe")
	s.at(3000, nil, "Heartbeat keep")
}

func TestAGatewayThatAnswersAfterAllGetsAnotherHeartbeat(t *testing.T) {
	s, r := newWaiter(t)
	s.hangs = true
	s.at(1000, nil, "probe")
	s.at(1500, nil, "Heartbeat keep")
	s.at(1600, nil, "Resume")
	s.at(1700, s.fromKept(grant(r)), "drop granted")
	s.at(1700, ack(1), "Heartbeat")
	s.at(1700, ack(2), "")
}

func TestASetThatWasGrantedAndLostANameUnheardIsReleased(t *testing.T) {
	s, r := newWaiter(t)
	r.Wanted.Locks = make([]wire.Part, 2)
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	s.at(700, page("", "", r), "Heartbeat Acquire")
	ended := wire.Status{RequestID: r.Wanted.RequestID, Code: 9, Reason: "REQUEST_ENDED"}
	s.at(700, response{Error: &ended}, "ended:REQUEST_ENDED drop")
	s.at(900, nil, "Resume")
	s.at(900, page("", "", r), "Release Heartbeat")
}

func TestOnlyARepeatedReleaseOfAFastLockMayBeStale(t *testing.T) {
	for _, c := range []struct {
		token, fastToken uint64
		isRepeated       bool
		result           string
	}{{7, 0, true, "STALE_TOKEN"}, {0, 7, false, "STALE_TOKEN"}, {0, 7, true, ""}} {
		s, r := newWaiter(t)
		granted := grant(r)
		granted.Acquired.Response.Token, granted.Acquired.Response.FastToken = c.token, c.fastToken
		s.at(600, granted, "granted")
		s.at(600, func() { s.Release(r) }, "Release")
		if c.isRepeated {
			s.at(600, broken, "drop")
			s.at(700, nil, "Resume")
			s.at(700, page("", ""), "Heartbeat Release")
		}
		s.at(700, response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 9, Reason: "STALE_TOKEN"}}, "ended:"+c.result)
	}
}

func TestOnlyAnEarlierReleaseOfAFastLockExplainsItsLoss(t *testing.T) {
	for _, c := range []struct {
		token, fastToken uint64
		isRepeated       bool
		result           string
	}{{7, 0, true, "ended:LOST"}, {0, 7, false, "ended:LOST"}, {0, 7, true, ""}} {
		s, r := newWaiter(t)
		granted := grant(r)
		granted.Acquired.Response.Token, granted.Acquired.Response.FastToken = c.token, c.fastToken
		s.at(600, granted, "granted")
		s.at(600, func() { s.Release(r) }, "Release")
		if c.isRepeated {
			s.at(600, broken, "drop")
			s.at(700, nil, "Resume")
			s.at(700, page("", ""), "Heartbeat Release")
		}
		lost := wire.Lost{Name: "a", RequestID: r.Wanted.RequestID, Token: c.token, FastToken: c.fastToken}
		s.at(700, response{Lost: &lost}, c.result)
	}
}

func TestTheEndOfTheLeaseIsNoLossAfterTheRelease(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, grant(r), "granted")
	s.at(600, func() { s.Release(r) }, "Release")
	s.at(11643, nil, "ended: drop")
}

func TestAGrantAfterTheLeaseDoesNotCount(t *testing.T) {
	s, r := newWaiter(t)
	s.at(11643, grant(r), "drop ended:SESSION_GONE")
}

func newLongWaiter(t *testing.T) (*story, *Request) {
	s, r := newWaiter(t)
	r.Wanted.Wait = time.Hour
	s.at(60000, broken, "drop")
	s.at(60100, nil, "Resume")
	return s, r
}

func TestASessionThatOnlyWaitsTakesAGrantAfterANewAcknowledgement(t *testing.T) {
	s, r := newLongWaiter(t)
	s.at(60200, page("", "", r), "Heartbeat Acquire")
	s.at(60300, grant(r), "")
	s.at(60400, ack(1), "Acquire")
	s.at(60500, grant(r), "granted")
	s.expectLeaseEnd(71842)
}

func TestASessionInDoubtEndsWithItsLastWaitOrForAnotherHome(t *testing.T) {
	s, r := newLongWaiter(t)
	s.at(60200, func() { s.Withdraw(r) }, "drop ended:SESSION_GONE")
	s, r = newLongWaiter(t)
	s.at(60200, func() { r.HasOtherHome = true }, "drop ended:SESSION_GONE")
}

func TestALockIsLostOnlyAfterTheLastPageOfTheLatestList(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, page("", "a"), "More")
	s.at(600, grant(r), "granted")
	s.at(600, page("a", ""), "")
	s.at(700, page("", "b"), "More")
	s.at(700, page("a", ""), "")
	s.at(700, page("b", ""), "lost:session_unknown ended:")
}

func TestALateGrantIsReleasedUntilTheClusterAnswers(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, func() { s.Withdraw(r) }, "Cancel")
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	s.at(700, page("", "", r), "Heartbeat Acquire Cancel")
	s.at(700, grant(r), "Release")
	s.at(700, busy(r), "")
	s.at(900, nil, "Release")
	s.at(900, response{Released: &wire.ReleaseAnswer{RequestID: r.Wanted.RequestID}}, "ended:")
	s.at(900, page("", "", r, &Request{}), "Release")
}

func TestOverloadEndsNewRequestsButNoRepeatedOne(t *testing.T) {
	s, r := newWaiter(t)
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	s.at(700, page("", ""), "Heartbeat Acquire")
	s.at(700, busy(r), "")
	s.at(700, func() { s.Acquire(&Request{Owner: s}) }, "ended:BUSY")
	s.at(900, nil, "Acquire")
}

func TestASetThatLacksANameIsLostButStillReleased(t *testing.T) {
	s, r := newWaiter(t)
	r.Wanted.Locks = make([]wire.Part, 2)
	s.at(600, grant(r), "granted")
	s.at(600, page("", "", r, r), "")
	s.at(600, page("", "", r), "lost:session_unknown")
	s.at(600, func() { s.Release(r) }, "Release")
}

func TestASetThatIsLostBeforeItsGrantLeavesNoMinimumHold(t *testing.T) {
	s, r := newWaiter(t)
	r.Wanted.Locks, r.Wanted.MinHold = make([]wire.Part, 2), time.Hour
	s.at(600, response{Lost: &wire.Lost{Name: "a", RequestID: r.Wanted.RequestID, Token: 7}}, "granted lost:session_unknown")
	s.at(600, func() { s.Withdraw(r) }, "Withdraw Release")
}

func TestACancelLeavesNoMinimumHoldEvenIfTheGrantNeverArrives(t *testing.T) {
	s, r := newWaiter(t)
	r.Wanted.MinHold = time.Hour
	s.at(600, func() { s.Withdraw(r) }, "Withdraw")
	s.at(600, broken, "drop")
	s.at(700, nil, "Resume")
	s.at(700, page("", "", r), "Heartbeat Acquire Withdraw")
}

func TestACloseWithdrawsTheMinimumHoldOfAnUndeliveredGrantOnly(t *testing.T) {
	for isDelivered, sent := range map[bool]string{false: "Withdraw Release Close", true: "Close"} {
		s, r := newWaiter(t)
		r.Wanted.MinHold = time.Hour
		s.at(600, grant(r), "granted")
		r.IsDelivered = isDelivered
		s.at(600, s.Close, sent)
	}
}

type lossRecorder struct {
	*story
	loss fault.Loss
}

func (r *lossRecorder) Lost(loss fault.Loss) { r.loss = loss }

func TestAFastLockThatOpenedLacksIsLostWithAWordOfRedis(t *testing.T) {
	s, r := newWaiter(t)
	granted, owner := grant(r), &lossRecorder{story: s}
	granted.Acquired.Response, r.Owner = wire.AcquireResponse{Granted: true, FastToken: 7}, owner
	s.at(600, granted, "granted")
	s.at(700, page("", ""), "ended:")
	if owner.loss.Cause != fault.Forgotten || !strings.Contains(owner.loss.Reason, "Redis") {
		t.Fatal(owner.loss)
	}
}

func TestTheLossOfAFastLockDoesNotBlameTheConnection(t *testing.T) {
	if loss := lossOf(&wire.Lost{Name: "a", FastToken: 7}, fault.SessionUnknown); loss.Cause != fault.Forgotten {
		t.Fatal(loss)
	}
}

func TestARequestLeavesAGatewayThatHasNoLeader(t *testing.T) {
	s, r := newWaiter(t)
	s.at(2500, response{Error: &wire.Status{RequestID: r.Wanted.RequestID, Code: 14, Reason: "NO_LEADER"}}, "drop")
	s.at(2600, nil, "Resume")
	s.at(2610, page("", ""), "Heartbeat Acquire")
}

func TestTheWinnerOfARaceGetsItsFullTimeButTheFirstLeaseDoesNotMove(t *testing.T) {
	s := &story{t: t}
	s.Session = New(wire.SessionOptions{TTL: 12 * time.Second}, s)
	s.at(0, func() { s.Acquire(&Request{Owner: s}) }, "Open")
	s.at(1500, s.Connected, "")
	s.at(3400, nil, "")
	s.at(3450, page("", ""), "Acquire")
	s.expectLeaseEnd(Validity(12 * time.Second).Milliseconds())
}
