package wire

import "time"

// AcquireRequest has all names in Locks, and the first also in Name, Mode and Limit. Send only the result of Message.
type AcquireRequest struct {
	Name       string        `pb:"2"`
	Mode       Mode          `pb:"3"`
	Limit      uint32        `pb:"4"`
	Tier       Tier          `pb:"5"`
	Wait       time.Duration `pb:"6"`
	RequestID  uint64        `pb:"7"`
	MinHold    time.Duration `pb:"8"`
	Locks      []Part        `pb:"9"`
	Value      string        `pb:"10"`
	NewestOnly bool          `pb:"11"`
	Lease      time.Duration `pb:"12"`
	LeaseID    string        `pb:"13"`
	Client     string        `pb:"14"`
	Resume     bool          `pb:"16"`
}

// NewOption names an option that release 0.1.0 lacks; empty: there is none.
func (r *AcquireRequest) NewOption() string {
	switch {
	case r.TakesSeveral():
		return "take"
	case r.Lease != 0:
		return "lease_ms"
	case r.LeaseID != "":
		return "lease_id"
	case len(r.Locks) > 1:
		return "names"
	case r.Value != "":
		return "value"
	case r.NewestOnly:
		return "newest_only"
	case r.MinHold > 10*time.Minute:
		return "min_hold_ms"
	}
	return ""
}

// TakesSeveral says whether a name asks for several permits, which release 0.2.0 refuses.
func (r *AcquireRequest) TakesSeveral() bool {
	for _, part := range r.Locks {
		if part.Take > 1 {
			return true
		}
	}
	return false
}

// IsLease is also true for a request that only finds a lease.
func (r *AcquireRequest) IsLease() bool { return r.Lease != 0 || r.LeaseID != "" }

// Message has no Name if there is a new option. So a gateway that would ignore the option refuses the request.
func (r *AcquireRequest) Message(wait time.Duration) *AcquireRequest {
	message := *r
	if message.Wait = wait; r.NewOption() == "" {
		message.Locks = nil
	} else {
		message.Name, message.Mode, message.Limit = "", 0, 0
	}
	return &message
}

// Part is one name of a request, or with its slots, of a grant.
type Part struct {
	Name  string      `pb:"1"`
	Mode  Mode        `pb:"2"`
	Limit uint32      `pb:"3"`
	Slot  *uint32     `pb:"4"`
	Take  uint32      `pb:"5"` // 0: one
	Slots []SlotRange `pb:"6"` // releases before 0.3.0 send only Slot
}

// SlotRange includes both ends.
type SlotRange struct {
	First uint32 `pb:"1"`
	Last  uint32 `pb:"2"`
}

// AcquireResponse is a grant or a refusal. The grant of a single name may have no Locks.
type AcquireResponse struct {
	Granted   bool          `pb:"1"`
	Token     uint64        `pb:"2"`
	Lease     time.Duration `pb:"3"`
	Holder    Holder        `pb:"6"`
	Cause     Cause         `pb:"7"`
	FastToken uint64        `pb:"10"`
	LeaseID   string        `pb:"11"`
	Waited    time.Duration `pb:"12"`
	Slot      *uint32       `pb:"13"`
	Locks     []Part        `pb:"14"`
	BusyName  string        `pb:"15"`
	Block     *Block        `pb:"16"`
	Slots     []SlotRange   `pb:"20"`
}

// BlockKind says why a client that is no holder excludes others.
type BlockKind uint32

// The kinds of blocks.
const (
	MinHold BlockKind = iota + 1
	LockDelay
	Reserved
)

// Block excludes others as a hold would.
type Block struct {
	Kind     BlockKind     `pb:"1"`
	Client   string        `pb:"2"`
	Mode     Mode          `pb:"3"`
	Token    uint64        `pb:"4"`
	Left     time.Duration `pb:"5"`
	Slot     *uint32       `pb:"6"`
	WaitsFor string        `pb:"7"`
	Slots    []SlotRange   `pb:"9"`
}

// ExtendLease without a time only asks what is left.
type ExtendLease struct {
	LeaseID string        `pb:"1"`
	Lease   time.Duration `pb:"2"`
	Name    string        `pb:"3"`
}

// Extended is the response of ExtendLease.
type Extended struct {
	Left  time.Duration `pb:"1"`
	Token uint64        `pb:"2"`
	Locks []Part        `pb:"3"`
}

// ForceRelease takes a lock from its holder.
type ForceRelease struct {
	Name   string `pb:"1"`
	Token  uint64 `pb:"2"`
	By     string `pb:"3"`
	Reason string `pb:"4"`
}

// ReleaseLease also ends a lease that still waits.
type ReleaseLease struct {
	LeaseID string `pb:"1"`
	Name    string `pb:"2"`
	Token   uint64 `pb:"3"` // 0: any

	IfAbandoned bool `pb:"4"` // only if its last Acquire call ended without an answer
	Unused      bool `pb:"5"` // nobody has worked under it, so it leaves no minimum hold
}
