package wire

import "time"

// Mode has the same numbers in libfencelock.
type Mode uint32

// The modes.
const (
	Exclusive Mode = iota + 1
	Shared
	Counted
)

var modeNames = map[Mode]string{Exclusive: "exclusive", Shared: "shared", Counted: "counted"}

func (m Mode) String() string { return modeNames[m] }

// Tier says where a lock is.
type Tier uint32

// The tiers.
const (
	Strict Tier = 0
	Fast   Tier = 2
)

// Cause says why a hold, a wait or a session ended, in the words of libfencelock. It travels as a number.
type Cause string

// The causes.
const (
	Released       Cause = "released"
	Cancelled      Cause = "cancelled"
	TimedOut       Cause = "timed out"
	SessionClosed  Cause = "session closed"
	SessionExpired Cause = "session expired"
	SessionEnded   Cause = "session ended by an operator"
	ForceReleased  Cause = "taken by an operator"
	Superseded     Cause = "superseded"
)

var causes = map[uint64]Cause{1: Released, 2: Cancelled, 3: TimedOut, 4: SessionClosed, 5: SessionExpired, 6: SessionEnded,
	7: ForceReleased, 9: Superseded}

// Token returns the token that counts. A cluster without Redis sends a strict token in both fields.
func Token(strict, fast uint64) uint64 {
	if strict != 0 {
		return strict
	}
	return fast
}

// Empty is any message without fields.
type Empty struct{}

// SessionRequest has exactly one of its pointers, except that Resume may come with FastHolds.
type SessionRequest struct {
	Open      *Open           `pb:"1"`
	Resume    *Resume         `pb:"2"`
	Heartbeat *Heartbeat      `pb:"3"`
	Acquire   *AcquireRequest `pb:"4"`
	Release   *ReleaseRequest `pb:"5"`
	Cancel    *Cancel         `pb:"6"`
	Close     *Empty          `pb:"7"`
	More      *More           `pb:"8"`

	WaitForSelf bool `pb:"9"` // with Open and Resume: the goroutines of a program share its session

	FastHolds            *FastHolds `pb:"10"`
	ResumesWithFastHolds bool       `pb:"11"` // with Open and Resume

	GiveUp GiveUp `pb:"12"` // with Release
}

// GiveUp says why the work under a lock was cut short; 0: it was not.
type GiveUp uint32

// NoProgress means that the work has exceeded its MaxHold.
const NoProgress GiveUp = 2

// FastHolds is a page of the fast locks that a resuming client has.
type FastHolds struct {
	Holds []KnownHold `pb:"1"`
	More  bool        `pb:"2"`
}

// Open starts a stream with a new session.
type Open struct {
	Options SessionOptions `pb:"1"`
}

// SessionOptions describe a new session.
type SessionOptions struct {
	Client    string        `pb:"1"`
	TTL       time.Duration `pb:"2"`
	LockDelay time.Duration `pb:"3"`
}

// Resume starts a stream with an existing session.
type Resume struct {
	SessionID string `pb:"1"`
}

// KeepAliveRequest is a heartbeat outside the stream.
type KeepAliveRequest struct {
	SessionID string `pb:"1"`
}

// Heartbeat is also its own acknowledgement.
type Heartbeat struct {
	Seq uint64 `pb:"1"`
}

// ReleaseRequest has one of the two tokens.
type ReleaseRequest struct {
	Name       string `pb:"2"`
	Token      uint64 `pb:"3"`
	RequestID  uint64 `pb:"4"`
	FastToken  uint64 `pb:"5"`
	Background bool   `pb:"20"`
}

// Cancel withdraws an acquire.
type Cancel struct {
	RequestID uint64 `pb:"1"`
	Tier      Tier   `pb:"2"`
	Withdraw  bool   `pb:"3"`
}

// More requests the next page of Opened.
type More struct {
	Page string `pb:"1"`
}

// SessionResponse has at most one field.
type SessionResponse struct {
	Opened    *Opened        `pb:"1"`
	Ack       *Heartbeat     `pb:"2"`
	Acquired  *Acquired      `pb:"3"`
	Released  *ReleaseAnswer `pb:"4"`
	Lost      *Lost          `pb:"5"`
	Contended *Contended     `pb:"6"`
	Error     *Status        `pb:"7"`

	FastHoldsWanted *Empty `pb:"8"`
}

// Opened is a page of what the session holds and waits for.
type Opened struct {
	SessionID string        `pb:"1"`
	TTL       time.Duration `pb:"2"`
	Holds     []KnownHold   `pb:"3"`
	Waits     []KnownWait   `pb:"4"`
	Page      string        `pb:"5"`
	NextPage  string        `pb:"6"`
}

// KnownHold is a lock of a resumed session.
type KnownHold struct {
	Name      string `pb:"1"`
	Token     uint64 `pb:"2"`
	RequestID uint64 `pb:"3"`
	FastToken uint64 `pb:"5"`
}

// KnownWait is a wait of a resumed session.
type KnownWait struct {
	RequestID uint64 `pb:"2"`
	Tier      Tier   `pb:"4"`
}

// Acquired answers an acquire on the stream.
type Acquired struct {
	RequestID uint64          `pb:"1"`
	Response  AcquireResponse `pb:"2"`
}

// ReleaseAnswer answers a release on the stream.
type ReleaseAnswer struct {
	RequestID uint64 `pb:"1"`
}

// Lost without a name is the end of the session.
type Lost struct {
	Name      string `pb:"1"`
	Token     uint64 `pb:"2"`
	RequestID uint64 `pb:"3"`
	Cause     Cause  `pb:"4"`
	By        string `pb:"5"`
	Reason    string `pb:"6"`
	FastToken uint64 `pb:"7"`
}

// Contended says that a request waits for a held lock.
type Contended struct {
	Token uint64 `pb:"2"`
}

// Status is the error of a request, or of a call. Code is gRPC's.
type Status struct {
	RequestID  uint64        `pb:"1"`
	Code       uint32        `pb:"2"`
	Reason     string        `pb:"3"`
	Message    string        `pb:"4"`
	Field      string        `pb:"5"`
	RetryAfter time.Duration `pb:"6"`
}
