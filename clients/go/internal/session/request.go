package session

import (
	"sort"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

var errProtocol = fault.New(fault.Protocol, "", "the endpoint sent an invalid answer: is it a Fencelock gateway?")

// For a request that failed temporarily.
var resendBackoff = clock.Backoff{Least: 50 * time.Millisecond, First: 200 * time.Millisecond, Most: 200 * time.Millisecond}

// Owner learns what happens to a request. Its methods must not call the session.
type Owner interface {
	Granted()
	Contended()
	// Lost is for a granted lock. A set can be lost several times, and keeps its other names until Release.
	Lost(fault.Loss)
	// Ended is the last call, with the refusal or the result of the release.
	Ended(error)
}

type requestState int

const (
	ended requestState = iota
	waiting
	held
	releasing
	cancelling // a late grant is released
)

// Request is one acquire, from its start to the end of the lock.
type Request struct {
	Wanted wire.AcquireRequest
	Owner  Owner
	Grant  wire.AcquireResponse
	// HasOvertaken: it was refused before the answer to an earlier background release.
	HasOvertaken bool
	// HasOtherHome is set by the owner: the request should leave this cluster.
	HasOtherHome bool
	// IsDelivered is set by the owner: the application has the grant.
	IsDelivered bool
	// GiveUp is set by the owner before a release, so that the cluster lists the lock as lost.
	GiveUp wire.GiveUp

	state     requestState
	waitEnd   clock.Time // reconnects do not change it
	isSent    bool       // on the current stream
	sendCount int        // of the acquire, then of the release
	round     int        // the last in which the server knew it
	known     int        // its names in that round

	isContended     bool       // while its grant was held back
	needsWithdrawal bool       // its owner has left, and a grant would leave a minimum hold
	withdrawalEnd   clock.Time // of its keeping a session in doubt: the cluster may be gone for good
}

func (r *Request) is(state requestState) bool { return r != nil && r.state == state }

func (r *Request) isUnanswered() bool { return !r.is(held) && !r.is(ended) }

// isNew says that the request belongs to no session yet.
func (r *Request) isNew() bool { return r.is(waiting) && !r.WasSent() }

// Once the request is to be repeated, only the answer to the repetition counts.
func (r *Request) isHeldBack() bool { return r.is(waiting) && r.Grant.Granted && r.isSent }

func (s *Session) setState(r *Request, state requestState) {
	if r.isUnanswered() {
		s.unanswered--
	}
	if r.state = state; r.isUnanswered() {
		s.unanswered++
	}
}

// WasSent says whether the cluster may know the request.
func (r *Request) WasSent() bool { return r.sendCount > 0 || r.Grant.Granted }

// Acquire takes a new request. While the cluster is overloaded, it fails here.
func (s *Session) Acquire(r *Request) {
	if err := s.overload; s.now < s.overloadEnd {
		err.RetryAfter = s.overloadEnd - s.now
		r.Owner.Ended(&err)
		return
	}
	s.lastID++
	r.Wanted.RequestID, r.waitEnd = s.lastID, s.now+r.Wanted.Wait
	s.setState(r, waiting)
	s.requests[s.lastID] = r
	s.nextLate = clock.Min(s.nextLate, r.lateAt())
	s.send(r)
}

// Release is repeated until the cluster answers.
func (s *Session) Release(r *Request) {
	if r.is(held) {
		s.setState(r, releasing)
		r.sendCount = 0
		s.send(r)
	}
}

// ReleaseInBackground tells the cluster that nobody waits for the answer.
func (s *Session) ReleaseInBackground(r *Request) {
	if r.is(held) {
		s.background[r] = s.lastID
		s.Release(r)
	}
}

func (s *Session) noteUnused(r *Request) {
	r.needsWithdrawal, r.withdrawalEnd = r.Wanted.MinHold != 0, s.now+s.options.TTL
}

// Nobody has worked under this grant, so it must leave no minimum hold. The release follows, because a cancel has no answer,
// and release 0.1.0 withdraws nothing.
func (s *Session) returnGrant(r *Request) {
	s.setState(r, releasing)
	s.noteUnused(r)
	s.send(r)
}

// Withdraw cancels a wait, or returns a grant that the application has not seen.
func (s *Session) Withdraw(r *Request) {
	switch {
	case r.is(held):
		s.returnGrant(r)
	case r.isNew():
		s.finish(r, nil)
	case r.is(waiting):
		s.setState(r, cancelling)
		r.waitEnd = 0
		s.noteUnused(r)
		if s.state == up && r.isSent && !r.Grant.Granted { // its answer is still to come
			s.silence.expected(s.now)
			s.cancelRequest(r)
		} else {
			s.send(r)
		}
	}
}

// Not the end of the wait itself: most answers arrive by this time, so few waits cost a step.
func (r *Request) lateAt() clock.Time {
	return dueIf(r.is(waiting) && r.Wanted.Wait != 0, r.waitEnd+silencePatienceMin)
}

// If a wait has ended without an answer, the gateway owes it again.
func (s *Session) expectLateAnswers() {
	from := s.nextLate
	s.nextLate = clock.Never
	for _, r := range s.requests {
		if at := r.lateAt(); at > s.now {
			s.nextLate = clock.Min(s.nextLate, at)
		} else if at >= from && r.isSent && !r.isHeldBack() {
			s.silence.expected(r.waitEnd)
		}
	}
}

// NoAnswer is the error for a request whose caller gives up.
func (s *Session) NoAnswer(r *Request) error {
	err := fault.New(fault.Unreachable, fault.Of(s.lastError).Reason, "no answer to the request for %s", r.Wanted.Name)
	if r.isHeldBack() {
		err.Message = "no answer to heartbeats, so the client withdraws the grant of " + r.Wanted.Name
	}
	if fault.Has(s.lastError, fault.NoLeader, fault.NoSpace) {
		err.Code = fault.Of(s.lastError).Code
	}
	if s.lastError != nil {
		err.Message += ": " + s.lastError.Error()
	}
	return err
}

// A new request joins no session in doubt: it waits for an acknowledgement, or for the next session.
func (s *Session) send(r *Request) {
	if r.isSent = s.state == up && !(s.isInDoubt && r.isNew()); !r.isSent {
		return
	}
	r.sendCount++
	s.silence.sent(s.now)
	wanted := &r.Wanted
	if r.is(releasing) {
		if r.needsWithdrawal {
			s.cancelRequest(r)
		}
		s.sendRelease(wire.KnownHold{Name: wanted.Name, RequestID: wanted.RequestID, Token: r.Grant.Token,
			FastToken: r.Grant.FastToken}, s.background[r] != 0, r.GiveUp)
		return
	}
	delete(s.byToken, r.Grant.Token)
	r.Grant = wire.AcquireResponse{}
	s.stream.Send(wire.SessionRequest{Acquire: wanted.Message(clock.Max(r.waitEnd-s.now, 0))})
	if r.is(cancelling) { // a cancel has no answer, but the repeated acquire has
		s.cancelRequest(r)
	}
}

func (s *Session) sendRelease(hold wire.KnownHold, isBackground bool, giveUp wire.GiveUp) {
	if hold.Token != 0 {
		hold.FastToken = 0
	}
	s.stream.Send(wire.SessionRequest{Release: &wire.ReleaseRequest{Name: hold.Name, RequestID: hold.RequestID,
		Token: hold.Token, FastToken: hold.FastToken, Background: isBackground}, GiveUp: giveUp})
}

func (s *Session) sendCancel(id uint64, tier wire.Tier) {
	s.stream.Send(wire.SessionRequest{Cancel: &wire.Cancel{RequestID: id, Tier: tier}})
}

// The client may close before a late grant arrives, which must leave no minimum hold.
func (s *Session) cancelRequest(r *Request) {
	s.stream.Send(wire.SessionRequest{Cancel: &wire.Cancel{RequestID: r.Wanted.RequestID, Tier: r.Wanted.Tier,
		Withdraw: r.needsWithdrawal}})
}

func (s *Session) sendUnsent() {
	var unsent []*Request
	for _, r := range s.requests {
		if !r.isSent && !r.is(held) {
			unsent = append(unsent, r)
		}
	}
	sort.Slice(unsent, func(i, j int) bool { return unsent[i].Wanted.RequestID < unsent[j].Wanted.RequestID })
	for _, r := range unsent {
		s.send(r)
	}
	s.resendAt = clock.Never
}

// sendWithdrawals comes before a close, which would leave the minimum holds of unused grants, and would make a lock
// that was given up look like finished work.
func (s *Session) sendWithdrawals() {
	for _, r := range s.requests {
		if (r.needsWithdrawal || r.GiveUp != 0) && !r.isSent {
			s.send(r)
		}
	}
}

// A release that is repeated after an error falls behind later acquires, and quotas are checked before the log. Then the
// released lock may be the cause of these errors.
func (s *Session) hasOvertaken(r *Request, err error) bool {
	if r.is(waiting) && r.Wanted.Tier != wire.Fast && fault.Has(err, fault.Held, fault.Conflict, fault.Limited) {
		for _, lastID := range s.background {
			if lastID < r.Wanted.RequestID {
				return true
			}
		}
	}
	return false
}

func (s *Session) finish(r *Request, err error) {
	r.HasOvertaken = s.hasOvertaken(r, err)
	delete(s.background, r)
	s.setState(r, ended)
	delete(s.requests, r.Wanted.RequestID)
	delete(s.byToken, r.Grant.Token)
	r.Owner.Ended(err)
}

// The end of the lease is no loss for an earlier release. Its lock ends with the session.
func (s *Session) giveUpReleases() {
	for _, r := range s.requests {
		if r.is(releasing) {
			s.finish(r, s.NoAnswer(r))
		}
	}
}

// onlyWaits says whether the session holds nothing, and has a withdrawal or a wait that should stay in this cluster.
func (s *Session) onlyWaits() (hasWait bool) {
	for _, r := range s.requests {
		if r.is(held) || r.is(releasing) && !r.needsWithdrawal || r.HasOtherHome {
			return false
		}
		hasWait = hasWait || r.needsWithdrawal && s.now < r.withdrawalEnd || r.is(waiting) && r.Wanted.Wait != 0 && !s.isClosing
	}
	return hasWait
}

func (s *Session) lose(r *Request, loss fault.Loss, err error) {
	if r.is(held) {
		r.Owner.Lost(loss)
	}
	s.finish(r, err)
}

// Redis does not remember a refusal, so the repetition of a fast request can be granted after its first copy was refused.
// The heartbeats would renew that lock for as long as the session lives. A release would need the name.
func (s *Session) withdrawIfOrphan(m *wire.Acquired) {
	isFastGrant := m.Response.Granted && m.Response.Token == 0
	if isFastGrant && s.requests[m.RequestID] == nil && s.isOwn(m.RequestID) && !s.isCloseSent {
		s.stream.Send(wire.SessionRequest{Cancel: &wire.Cancel{RequestID: m.RequestID, Tier: wire.Fast, Withdraw: true}})
	}
}

func (s *Session) acquired(r *Request, answer *wire.AcquireResponse) {
	switch {
	case !r.is(waiting) && !r.is(cancelling), r.isHeldBack(): // a repeated answer
	case !answer.Granted:
		s.finish(r, fault.FromRefusal(&r.Wanted, answer))
	case wire.Token(answer.Token, answer.FastToken) == 0:
		s.Fail(errProtocol)
	default:
		s.granted(r, answer)
	}
}

func (s *Session) granted(r *Request, answer *wire.AcquireResponse) {
	if r.Grant = *answer; answer.Token != 0 {
		s.byToken[answer.Token] = r
	}
	switch {
	case s.isInDoubt: // after the next acknowledgement, a repetition gets the grant
		r.isSent = false
	case r.is(cancelling):
		s.returnGrant(r)
	case r.Wanted.Tier == wire.Fast || !s.isOverdue() || s.isPromptTry(r): // a gateway without a leader still grants fast locks
		s.handOver(r)
	}
}

// isOverdue says that too little of the lease is left to begin work. A healthy lease drops to about 0.64 TTL.
func (s *Session) isOverdue() bool { return s.now+s.options.TTL/2 > s.leaseEnd }

// The rivals of a request without a wait have been refused, so nobody would do the work after a withdrawal.
func (s *Session) isPromptTry(r *Request) bool {
	return r.Wanted.Wait == 0 && s.now <= r.waitEnd+s.options.TTL/2
}

func (s *Session) handOver(r *Request) {
	s.setState(r, held)
	r.round, r.known = s.round, len(r.Wanted.Locks) // its page may have arrived before the grant
	if r.Owner.Granted(); r.isContended {
		r.Owner.Contended()
	}
}

func (s *Session) eachHeldBack(visit func(*Request)) {
	for _, r := range s.requests {
		if r.isHeldBack() {
			visit(r)
		}
	}
}

func (r *Request) contended() {
	if r.is(held) {
		r.Owner.Contended()
	} else if r.is(waiting) {
		r.isContended = true
	}
}

// Redis does not remember releases. So if a gateway misses a fast lock, an earlier attempt to release it has probably
// succeeded.
func (r *Request) mayHaveReleased() bool {
	return r.is(releasing) && r.Grant.Token == 0 && r.sendCount > 1
}

func (s *Session) lost(r *Request, m *wire.Lost) {
	switch loss := lossOf(m, fault.SessionUnknown); {
	case r == nil || r.Grant.Granted && wire.Token(r.Grant.Token, r.Grant.FastToken) != wire.Token(m.Token, m.FastToken):
	case r.mayHaveReleased(): // the answer to the release decides
	case len(r.Wanted.Locks) <= 1:
		s.lose(r, loss, fault.New(fault.Lost, "LOST", "lock %s was lost: %s", m.Name, loss.Cause.Text))
	case s.isInDoubt: // the repetition learns of the loss
		r.isSent = false
	default: // the loss may have overtaken the grant, and the other names need a release
		s.acquired(r, &wire.AcquireResponse{Granted: true, Token: m.Token})
		if r.is(waiting) && r.Grant.Granted { // held back: its owner gets it as lost, and withdraws it
			s.handOver(r)
		}
		r.Owner.Lost(loss)
	}
}

func (s *Session) refused(r *Request, err error) {
	if refusal := fault.Of(err); refusal.Reason == "BUSY" { // other limits do not apply to the next request
		s.overload, s.overloadEnd = refusal, s.now+refusal.RetryAfter
	}
	switch {
	case fault.Has(err, fault.SessionGone):
		s.end(fault.Loss{Cause: fault.Expired})
	case r == nil || r.is(held) || r.isHeldBack():
	case r.sendCount > 1 && fault.IsTooNew(&r.Wanted, err): // it may wait in the cluster: the next resume finds the orphan
		s.finish(r, err)
		s.reconnect(fault.TooNew(&r.Wanted))
	case r.sendCount > 1 && fault.WaitsTooLong(r.Wanted.Wait, err): // the same
		s.finish(r, err)
		s.reconnect(fault.New(fault.Unreachable, "RESUMING", "the client is reconnecting to cancel a wait"))
	case r.sendCount > 1 && len(r.Wanted.Locks) > 1 && fault.Has(err, fault.Lost): // the set may keep its other names
		s.finish(r, err)
		s.reconnect(fault.New(fault.Unreachable, "RESUMING", "the client is reconnecting to release the remaining names of a set"))
	case r.mayHaveReleased() && fault.Has(err, fault.Stale):
		s.finish(r, nil)
	case r.isEndedBy(err):
		s.finish(r, err)
	default:
		s.lastError = err
		s.resendLater(r)
	}
}

func (s *Session) resendLater(r *Request) {
	r.isSent = false
	s.resendAt = clock.Min(s.resendAt, s.now+resendBackoff.Pause(0))
}

func (r *Request) isEndedBy(err error) bool {
	if r.is(releasing) {
		return fault.Has(err, fault.Stale, fault.NotFound, fault.Conflict)
	}
	// An overloaded gateway may refuse a repeated request that waits in the cluster. Its grant would have no owner.
	mayWait := r.sendCount > 1 && fault.Has(err, fault.Limited, fault.NoSpace)
	return !mayWait && !fault.Has(err, fault.Unreachable, fault.NoLeader, fault.Internal)
}

func (r *Request) lossIfUnlisted() fault.Loss {
	if r.Grant.Token == 0 {
		return fault.Loss{Cause: fault.Forgotten, Reason: "the gateway cannot find it in Redis: a server is down, or has lost data"}
	}
	return fault.Loss{Cause: fault.SessionUnknown}
}

// reconcile compares a page of the server's list with ours. After the last page, locks that it lacks are lost.
func (s *Session) reconcile(m *wire.Opened) {
	if m.Page == "" {
		s.round++
		s.eachHeldBack(s.resendLater) // such a grant may have been lost without a notice, like a held lock
	} else if m.Page != s.nextPage {
		return // of an earlier leader's list
	}
	for _, hold := range m.Holds {
		if s.markKnown(hold.RequestID) {
			s.sendRelease(hold, false, 0)
		}
	}
	for _, wait := range m.Waits {
		if s.markKnown(wait.RequestID) {
			s.sendCancel(wait.RequestID, wait.Tier)
		}
	}
	if s.nextPage = m.NextPage; m.NextPage != "" {
		s.stream.Send(wire.SessionRequest{More: &wire.More{Page: m.NextPage}})
		return
	}
	for _, r := range s.requests {
		if r.is(held) && r.round != s.round {
			s.lose(r, r.lossIfUnlisted(), nil)
		} else if r.is(held) && r.known < len(r.Wanted.Locks) {
			r.Owner.Lost(fault.Loss{Cause: fault.SessionUnknown})
		}
	}
}

func (s *Session) markKnown(id uint64) (isOrphan bool) {
	if r := s.requests[id]; r != nil {
		if r.round != s.round {
			r.round, r.known = s.round, 0
		}
		r.known++
		return false
	}
	return s.isOwn(id)
}

// Requests of other programs that share the session are no orphans.
func (s *Session) isOwn(id uint64) bool { return id > s.firstID && id <= s.lastID }
