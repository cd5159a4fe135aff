// Package session decides when to send, how long to trust the lease, and which locks are lost. It has no I/O, clock or
// goroutine, and follows the rules of libfencelock's session.h.
//
// Each event is a call of a method inside Step. Call Step again by the time Next.
package session

import (
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

const (
	firstBackoff    = 100 * time.Millisecond // a caller may be waiting
	quickReconnects = 3                      // the proxies of as many dead nodes as a cluster of seven survives
	quickStrangers  = 8                      // endpoints of other clusters between two pauses
	backoffMax      = 500 * time.Millisecond
	patienceMax     = 5 * time.Second // with a long TTL
)

// Stream carries out the decisions. Its methods must not call the session.
type Stream interface {
	Connect()
	Send(wire.SessionRequest)
	// Drop closes the stream, whose later events must not reach the session.
	Drop(nextEndpoint bool)
	// Keep leaves the stream open, and uses the next endpoint. False: it has no connection to keep.
	Keep() bool
	DropKept(nextEndpoint bool)
	// Probe sends a health check to the gateway of the stream. ProbeAnswered takes the answer.
	Probe()
}

type streamState int

const (
	down streamState = iota
	opening
	up
)

type progress struct {
	state       streamState
	sentAt      clock.Time // of the stream's first message, or its last heartbeat
	connectedAt clock.Time
	awaitsAck   bool
}

// Session opens a session at the cluster when a request needs one.
type Session struct {
	options wire.SessionOptions
	stream  Stream
	now     clock.Time

	id                     string // empty: no session
	leaseEnd               clock.Time
	isInDoubt              bool // that time has passed, but the cluster may still have the session's waits
	isClosing, isCloseSent bool

	progress           // of the current stream
	kept      progress // of a silent one, until another answers: the client itself may be the slow one
	seq       uint64
	leftSeq   uint64 // the heartbeat that was out when a silent stream was left
	silence   silence
	connectAt clock.Time
	failures  int // in a row
	lastError error

	requests        map[uint64]*Request
	byToken         map[uint64]*Request // strict locks
	background      map[*Request]uint64 // releases that nobody waits for, each with the last ID before it
	unanswered      int                 // requests that are not held
	firstID, lastID uint64              // this client uses the IDs above the first
	resendAt        clock.Time
	nextLate        clock.Time // at most the earliest time to come when a wait counts as late
	round           int        // counts the server's lists of our locks
	nextPage        string     // of that list
	overload        fault.Error
	overloadEnd     clock.Time
}

// New sends nothing.
func New(options wire.SessionOptions, stream Stream) *Session {
	id := clock.Random() >> 2
	return &Session{options: options, stream: stream, requests: map[uint64]*Request{}, byToken: map[uint64]*Request{},
		background: map[*Request]uint64{}, firstID: id, lastID: id, resendAt: clock.Never, nextLate: clock.Never}
}

// Validity is how long a client trusts a lease, from sending the request that was acknowledged. Each clock may be off by
// 1 %, and the guard covers rounding and late timers.
func Validity(ttl time.Duration) time.Duration {
	return clock.Max(ttl*99/101-clock.Max(50*time.Millisecond, ttl/100), 0)
}

// Step first checks the lease: the process may have been stopped while a message waited in the socket.
func (s *Session) Step(now clock.Time, event func()) {
	s.now = now
	s.checkLease()
	if event(); s.isInDoubt { // its last wait may have ended
		s.checkLease()
	}
	if now >= s.answerDue() {
		s.leaveSilentStream(s.patience())
	}
	if now >= s.nextLate {
		s.expectLateAnswers()
	}
	if now >= s.silenceDue() {
		s.probeOrLeave()
	}
	if now >= s.heartbeatDue() {
		s.sendHeartbeat()
	}
	if now >= s.resendDue() {
		s.sendUnsent()
	}
	if now >= s.connectDue() {
		s.connect()
	}
}

// A session that only waits has nothing to lose: it outlasts its lease, and so keeps its places in the queues.
func (s *Session) checkLease() {
	if !s.IsLive() || s.now < s.leaseEnd {
		return
	}
	if s.isInDoubt = !isRejection(s.lastError) && s.onlyWaits(); s.isInDoubt {
		return
	}
	loss := fault.Loss{Cause: fault.NoHeartbeat}
	if fault.Has(s.lastError, fault.Credential) {
		loss.Cause = fault.BadCredential
	}
	s.giveUpReleases()
	s.end(loss)
}

// isRejection is true for refusals of this client, which every endpoint would repeat.
func isRejection(err error) bool {
	return fault.Has(err, fault.Invalid, fault.Denied, fault.Credential, fault.Unsupported, fault.Protocol)
}

// Next returns when a step is due.
func (s *Session) Next() clock.Time {
	next := clock.Min(clock.Min(s.answerDue(), s.heartbeatDue()), clock.Min(s.resendDue(), s.connectDue()))
	next = clock.Min(next, dueIf(s.unanswered > 0, s.nextLate))
	if s.IsLive() {
		return clock.Min(next, clock.Min(s.silenceDue(), dueIf(!s.isInDoubt, s.leaseEnd)))
	}
	return next
}

// IsLive says whether there is a session.
func (s *Session) IsLive() bool { return s.id != "" }

// ID is empty without a session.
func (s *Session) ID() string { return s.id }

// LeaseEnd applies to all held locks.
func (s *Session) LeaseEnd() clock.Time { return s.leaseEnd }

// ConnectionError says why a needed stream is missing.
func (s *Session) ConnectionError() error {
	if s.state != up && s.wantsStream() {
		return s.lastError
	}
	return nil
}

// LastError says why a request may have no answer; nil: nothing has failed on this stream.
func (s *Session) LastError() error { return s.lastError }

// Close is complete when the session is no longer live.
func (s *Session) Close() {
	for _, r := range s.requests {
		isUnused := r.is(waiting) && r.WasSent() || r.is(held) && !r.IsDelivered
		if isUnused && r.Wanted.MinHold != 0 { // its owner may run only after the close is sent
			s.Withdraw(r)
		}
	}
	if s.isClosing = true; !s.IsLive() {
		s.Abandon()
	} else if s.state == up {
		s.proceed()
	}
}

// Abandon leaves the session to expire.
func (s *Session) Abandon() { s.end(fault.Loss{Cause: fault.ClientClosed}) }

// ReturnToKept comes before a message of the kept stream, which becomes the current one. Unless that message is the missing
// answer, the stream is left again.
func (s *Session) ReturnToKept() {
	s.drop(false)
	s.progress, s.kept = s.kept, progress{}
	s.failures, s.lastError, s.resendAt = 0, nil, s.now
}

// ForgetKept takes the end of the kept stream.
func (s *Session) ForgetKept() { s.kept = progress{} }

// Connected gives the opening stream its full time for an answer. The lease of a new session still counts from its request.
func (s *Session) Connected() {
	if s.connectedAt = s.now; s.state == opening && s.IsLive() {
		s.sentAt = s.now
	}
}

// ProbeAnswered says that the gateway of the current stream is alive.
func (s *Session) ProbeAnswered() { s.silence.heard(s.now, false) }

// Receive takes a message of the current stream.
func (s *Session) Receive(m *wire.SessionResponse) {
	s.silence.heard(s.now, m.Ack != nil || m.Acquired != nil || m.Released != nil || m.Error != nil)
	switch {
	case m.Opened != nil:
		s.opened(m.Opened)
	case m.FastHoldsWanted != nil && s.state == opening && s.IsLive():
		s.sendFastHolds()
	case m.Ack != nil && s.awaitsAck && m.Ack.Seq == s.seq:
		s.acknowledged()
	case m.Acquired != nil:
		s.withdrawIfOrphan(m.Acquired)
		s.acquired(s.requests[m.Acquired.RequestID], &m.Acquired.Response)
	case m.Released != nil && s.requests[m.Released.RequestID].is(releasing):
		s.finish(s.requests[m.Released.RequestID], nil)
	case m.Contended != nil:
		s.byToken[m.Contended.Token].contended()
	case m.Lost != nil && m.Lost.Name == "":
		s.end(lossOf(m.Lost, fault.Expired))
	case m.Lost != nil:
		s.lost(s.requests[m.Lost.RequestID], m.Lost)
	case m.Error != nil:
		s.refused(s.requests[m.Error.RequestID], fault.FromStatus(*m.Error))
		// A gateway that is cut off would soon end the stream itself, but too late for this request to succeed elsewhere.
		if m.Error.Reason == "NO_LEADER" && !s.isCloseSent {
			s.reconnect(fault.FromStatus(*m.Error))
		}
	}
}

// ErrStreamEnded is the end of a stream without an error, which is how the server confirms a close.
var ErrStreamEnded error = fault.New(fault.Unreachable, "", "the server ended the stream")

// Fail takes the end of the stream. A live session is resumed until its lease ends.
func (s *Session) Fail(err error) {
	s.reconnect(err)
	// The close may not have reached the leader: the connection broke, the gateway is cut off, or a late resume took the
	// session from this stream. The next stream repeats the close.
	if err != ErrStreamEnded && fault.Has(err, fault.Unreachable, fault.NoLeader) {
		s.isCloseSent = false
	}
	if s.isCloseSent || s.IsLive() && fault.Has(err, fault.SessionGone) {
		s.end(fault.Loss{Cause: fault.Expired})
	} else if !s.IsLive() && (isRejection(err) || fault.Has(err, fault.Limited)) { // another endpoint would say the same
		for _, r := range s.requests {
			s.finish(r, err)
		}
	}
}

var causes = map[wire.Cause]fault.Cause{wire.SessionEnded: fault.SessionEnded, wire.ForceReleased: fault.ForceReleased,
	wire.SessionExpired: fault.Expired, wire.SessionClosed: fault.SessionClosed,
	wire.Released: fault.ForceReleased} // by a call with its name and token

func lossOf(m *wire.Lost, cause fault.Cause) fault.Loss {
	if known, ok := causes[m.Cause]; ok {
		cause = known
	} else if m.Token == 0 && m.FastToken != 0 {
		cause = fault.Forgotten
	}
	return fault.Loss{Cause: cause, By: m.By, Reason: m.Reason}
}

func (s *Session) wantsStream() bool { return s.IsLive() || len(s.requests) > 0 }

// patience is for an endpoint's answer, and the longest pause after a refusal: a client loses at most one heartbeat.
func (s *Session) patience() time.Duration { return clock.Min(s.options.TTL/6, patienceMax) }

func dueIf(condition bool, at clock.Time) clock.Time {
	if condition {
		return at
	}
	return clock.Never
}

func (s *Session) answerDue() clock.Time {
	return dueIf((s.state == opening || s.awaitsAck) && !s.isCloseSent, clock.Max(s.sentAt, s.connectedAt)+s.patience())
}

// Without a request, nobody waits, and the heartbeats find a silent gateway in time.
func (s *Session) silenceDue() clock.Time {
	return dueIf(s.state == up && s.unanswered > 0, s.silence.due())
}

func (s *Session) heartbeatDue() clock.Time {
	return dueIf(s.state == up && !s.awaitsAck && !s.isClosing, s.sentAt+s.options.TTL/3)
}

func (s *Session) resendDue() clock.Time { return dueIf(s.state == up, s.resendAt) }

func (s *Session) connectDue() clock.Time {
	return dueIf(s.state == down && s.wantsStream(), s.connectAt)
}

func (s *Session) sendHeartbeat() {
	s.seq++
	s.sentAt, s.awaitsAck = s.now, true
	s.silence.sent(s.now)
	s.stream.Send(wire.SessionRequest{Heartbeat: &wire.Heartbeat{Seq: s.seq}})
}

// If the stream was left, a resume may have reached another gateway, which now gets our notices. The next heartbeat
// brings them back.
func (s *Session) acknowledged() {
	wasOverdue := s.isOverdue()
	s.silence.measured(s.now - s.sentAt)
	s.awaitsAck, s.leaseEnd = false, s.sentAt+Validity(s.options.TTL)
	if s.isInDoubt && s.now < s.leaseEnd {
		s.isInDoubt = false
		s.sendUnsent()
	}
	if wasOverdue && !s.isOverdue() {
		s.eachHeldBack(s.handOver)
	}
	if s.isClosing && !s.isCloseSent {
		s.proceed()
	} else if s.leftSeq == s.seq {
		s.sendHeartbeat()
	}
}

func (s *Session) connect() {
	s.state, s.sentAt = opening, s.now
	if s.stream.Connect(); s.IsLive() {
		s.sendResume()
	} else {
		s.stream.Send(wire.SessionRequest{Open: &wire.Open{Options: s.options}, WaitForSelf: true, ResumesWithFastHolds: true})
	}
}

func (s *Session) drop(nextEndpoint bool) {
	if s.state != down {
		s.stream.Drop(nextEndpoint)
	}
	s.progress = progress{}
}

func (s *Session) dropKept(nextEndpoint bool) {
	if s.kept.state != down {
		s.stream.DropKept(nextEndpoint)
	}
	s.ForgetKept()
}

func (s *Session) probeOrLeave() {
	if !s.silence.isProbeOut {
		s.silence.probed(s.now)
		s.stream.Probe()
		return
	}
	if s.isCloseSent { // the stream is half closed, so the next one repeats the close
		s.isCloseSent = false
		s.reconnect(fault.New(fault.Unreachable, "SILENT", "the endpoint did not confirm that the session is closed"))
	} else {
		if !s.awaitsAck { // its acknowledgement would bring the client back
			s.sendHeartbeat()
		}
		s.leaveSilentStream(2 * s.silence.patience)
	}
	s.silence.switched()
}

// Keeps the older of two silent streams: it is likely to answer first.
func (s *Session) leaveSilentStream(silent time.Duration) {
	if s.kept.state == down && s.stream.Keep() {
		s.kept, s.progress, s.leftSeq = s.progress, progress{}, s.seq
	}
	err := fault.New(fault.Unreachable, "SILENT", "the endpoint did not answer for %s", fault.FormatDuration(silent))
	if silent == s.options.TTL/6 {
		err.Message += " (a sixth of the TTL)"
	}
	s.reconnect(err)
}

// longestPause is short, because it uses up a holder's lease and a caller's timeout. A gateway that refuses
// the client gets more time, since each attempt costs it a handshake.
func (s *Session) longestPause(err error) time.Duration {
	if isRejection(err) || fault.Has(err, fault.Limited) || fault.Of(err).Reason == fault.WrongCluster {
		return s.patience()
	}
	return clock.Min(s.options.TTL/20, backoffMax)
}

func (s *Session) reconnect(err error) {
	reason, longest := fault.Of(err).Reason, s.longestPause(err)
	s.drop(reason != "" && reason != fault.WrongCluster) // else the call has left its endpoint
	if s.failures == 0 || reason == fault.WrongCluster && s.failures%quickStrangers != 0 ||
		(reason == "" || reason == "SILENT") && fault.Has(err, fault.Unreachable) && s.failures < quickReconnects {
		longest = firstBackoff
	}
	s.failures++
	s.lastError, s.connectAt = err, s.now+clock.Backoff{Least: time.Millisecond, First: longest, Most: longest}.Pause(0)
}

func (s *Session) end(loss fault.Loss) {
	s.dropKept(false)
	// After a whole TTL of silence, as in a frozen process, the network may have forgotten the connection.
	s.drop(loss.Cause == fault.NoHeartbeat && s.state == up)
	s.id, s.leaseEnd, s.isInDoubt, s.failures, s.connectAt = "", 0, false, 0, s.now
	err := fault.New(fault.SessionGone, "SESSION_GONE", "%s: acquire the lock again", loss.Cause.Text)
	if err.Cause = loss.Cause; s.isClosing {
		err = fault.ErrClosed
	}
	for _, r := range s.requests {
		if s.isClosing || !r.isNew() { // a new request opens the next session
			s.lose(r, loss, err)
		}
	}
}

func (s *Session) opened(m *wire.Opened) {
	if s.state == opening {
		s.dropKept(true)
		s.silence.opened(s.now - s.sentAt)
		for _, r := range s.requests {
			r.isSent = false
		}
	}
	switch {
	case m.SessionID == "":
		s.Fail(errProtocol)
	case !s.IsLive() && s.now >= s.sentAt+Validity(m.TTL):
		s.reconnect(fault.New(fault.Unreachable, "SILENT", "the answer arrived after the session's TTL had run out"))
	case !s.IsLive(): // opening counts as a heartbeat
		s.id, s.options.TTL, s.leaseEnd = m.SessionID, m.TTL, s.sentAt+Validity(m.TTL)
		s.proceed()
	case m.SessionID != s.id:
		s.end(fault.Loss{Cause: fault.Expired})
	case s.state == up: // a further page, or a new leader
		s.reconcile(m)
	default: // a resume does not extend the lease
		s.reconcile(m)
		s.sendHeartbeat()
		s.proceed()
	}
}

// proceed sends what has waited for an open stream.
func (s *Session) proceed() {
	s.state, s.failures, s.lastError = up, 0, nil
	if s.isCloseSent = s.isClosing; s.isClosing {
		s.sendWithdrawals()
		s.stream.Send(wire.SessionRequest{Close: &wire.Empty{}})
	} else {
		s.sendUnsent()
	}
}
