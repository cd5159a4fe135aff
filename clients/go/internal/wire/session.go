package wire

import "time"

// Mode says whether a lock is exclusive, shared or counted. libfencelock uses the same numbers.
type Mode uint32

// These are the modes of a lock.
const (
	Exclusive Mode = iota + 1
	Shared
	Counted
)

var modeNames = map[Mode]string{Exclusive: "exclusive", Shared: "shared", Counted: "counted"}

func (m Mode) String() string { return modeNames[m] }

// Tier says whether a lock is strict, and kept by the cluster, or fast, and kept in Redis.
type Tier uint32

// These are the tiers of a lock.
const (
	Strict Tier = 0
	Fast   Tier = 2
)

// Cause says why a hold, a wait or a session ended, with the same text as in libfencelock. It is encoded as a number.
type Cause string

// These are the causes that the client knows.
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

// Token returns the strict token if there is one, and otherwise the fast token. A cluster without Redis sends a strict
// token in both fields.
func Token(strict, fast uint64) uint64 {
	if strict != 0 {
		return strict
	}
	return fast
}

// Empty is any message without fields.
type Empty struct{}

// SessionRequest is a message from the client on the session's stream. Exactly one of its pointer fields is set, except
// that Resume may be combined with FastHolds.
type SessionRequest struct {
	Open      *Open           `pb:"1"`
	Resume    *Resume         `pb:"2"`
	Heartbeat *Heartbeat      `pb:"3"`
	Acquire   *AcquireRequest `pb:"4"`
	Release   *ReleaseRequest `pb:"5"`
	Cancel    *Cancel         `pb:"6"`
	Close     *Empty          `pb:"7"`
	More      *More           `pb:"8"`

	// WaitForSelf lets a request wait even if its own session holds the name in the other mode, because all goroutines
	// of a program share one session. It is sent with Open and Resume.
	WaitForSelf bool `pb:"9"`

	FastHolds *FastHolds `pb:"10"`
	// ResumesWithFastHolds promises that the client lists its fast locks when it resumes. It is sent with Open and
	// Resume.
	ResumesWithFastHolds bool `pb:"11"`

	GiveUp GiveUp `pb:"12"` // sent only with Release
}

// GiveUp says why the work under a lock was cut short. It is 0 for an ordinary release.
type GiveUp uint32

// NoProgress means that the work did not report progress within its MaxHold time.
const NoProgress GiveUp = 2

// FastHolds is one page of the list of fast locks that a client sends when it resumes its session.
type FastHolds struct {
	Holds []KnownHold `pb:"1"`
	More  bool        `pb:"2"`
}

// Open is the first message of a stream that opens a new session.
type Open struct {
	Options SessionOptions `pb:"1"`
}

// SessionOptions describe a new session.
type SessionOptions struct {
	Client    string        `pb:"1"`
	TTL       time.Duration `pb:"2"`
	LockDelay time.Duration `pb:"3"`
}

// Resume is the first message of a stream that continues an existing session.
type Resume struct {
	SessionID string `pb:"1"`
}

// KeepAliveRequest is a heartbeat that is sent as a separate call, instead of on the session's stream.
type KeepAliveRequest struct {
	SessionID string `pb:"1"`
}

// Heartbeat renews the session. The server acknowledges it with a message of the same type and the same Seq.
type Heartbeat struct {
	Seq uint64 `pb:"1"`
}

// ReleaseRequest releases a lock of the session. Either Token or FastToken is set.
type ReleaseRequest struct {
	Name      string `pb:"2"`
	Token     uint64 `pb:"3"`
	RequestID uint64 `pb:"4"`
	FastToken uint64 `pb:"5"`
	// AcceptsPromise lets the leader answer before the commit. Set it only if the stream has PromisesReleases.
	AcceptsPromise bool `pb:"6"`
}

// Cancel cancels a waiting acquire. With Withdraw, it also takes back a grant that the application has not used.
type Cancel struct {
	RequestID uint64 `pb:"1"`
	Tier      Tier   `pb:"2"`
	Withdraw  bool   `pb:"3"`
}

// More requests the next page of the session's locks and waits. The answer is an Opened message.
type More struct {
	Page string `pb:"1"`
}

// SessionResponse is a message from the server on the session's stream. At most one of its fields is set.
type SessionResponse struct {
	Opened    *Opened        `pb:"1"`
	Ack       *Heartbeat     `pb:"2"`
	Acquired  *Acquired      `pb:"3"`
	Released  *ReleaseAnswer `pb:"4"`
	Lost      *Lost          `pb:"5"`
	Contended *Contended     `pb:"6"`
	Error     *Status        `pb:"7"`

	FastHoldsWanted *Empty `pb:"8"`
	// Promised says that the leader has put a release in order. Released follows after the commit.
	Promised *ReleaseAnswer `pb:"9"`
}

// Opened confirms that the session is open, and lists one page of its locks and waits.
type Opened struct {
	SessionID string        `pb:"1"`
	TTL       time.Duration `pb:"2"`
	Holds     []KnownHold   `pb:"3"`
	Waits     []KnownWait   `pb:"4"`
	Page      string        `pb:"5"`
	NextPage  string        `pb:"6"`

	PromisesReleases bool `pb:"7"` // whether a release on this stream may set AcceptsPromise
	WantsHeartbeat   bool `pb:"8"` // a new leader waits for proof that the client still uses this stream
}

// KnownHold identifies a held lock in the lists that are exchanged when a session is resumed.
type KnownHold struct {
	Name      string `pb:"1"`
	Token     uint64 `pb:"2"`
	RequestID uint64 `pb:"3"`
	FastToken uint64 `pb:"5"`
}

// KnownWait identifies a waiting request in the server's list for a resumed session.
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

// Lost reports that a lock was lost. If Name is empty, the whole session has ended.
type Lost struct {
	Name      string `pb:"1"`
	Token     uint64 `pb:"2"`
	RequestID uint64 `pb:"3"`
	Cause     Cause  `pb:"4"`
	By        string `pb:"5"`
	Reason    string `pb:"6"`
	FastToken uint64 `pb:"7"`
}

// Contended tells a holder that another request is waiting for its lock.
type Contended struct {
	Token uint64 `pb:"2"`
}

// Status is the error of one request on the stream, or of a whole call. Code is a gRPC status code.
type Status struct {
	RequestID  uint64        `pb:"1"`
	Code       uint32        `pb:"2"`
	Reason     string        `pb:"3"`
	Message    string        `pb:"4"`
	Field      string        `pb:"5"`
	RetryAfter time.Duration `pb:"6"`
}
