package wire

import "time"

// AcquireRequest requests one or more locks. Locks lists all names, and Name, Mode and Limit repeat the first of them.
// Do not send it directly, but send the result of Message.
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

// StrictOption returns the name of an option of the request that only the strict tier supports, or "" if there is none.
func (r *AcquireRequest) StrictOption() string {
	switch {
	case r.takesSeveral():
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

// takesSeveral reports whether the request asks for several permits of any name.
func (r *AcquireRequest) takesSeveral() bool {
	for _, part := range r.Locks {
		if part.Take > 1 {
			return true
		}
	}
	return false
}

// IsLease reports whether the request creates a lease or looks up an existing one.
func (r *AcquireRequest) IsLease() bool { return r.Lease != 0 || r.LeaseID != "" }

// Message returns the form of the request that is sent, with the given wait. If the request has a StrictOption,
// the message has Locks but no Name, because only Locks can express a set or several permits.
func (r *AcquireRequest) Message(wait time.Duration) *AcquireRequest {
	message := *r
	if message.Wait = wait; r.StrictOption() == "" {
		message.Locks = nil
	} else {
		message.Name, message.Mode, message.Limit = "", 0, 0
	}
	return &message
}

// Part is one name in a request or a grant. In a grant, it also has the permit numbers (slots).
type Part struct {
	Name  string      `pb:"1"`
	Mode  Mode        `pb:"2"`
	Limit uint32      `pb:"3"`
	Slot  *uint32     `pb:"4"`
	Take  uint32      `pb:"5"` // the number of permits to take, where 0 means one
	Slots []SlotRange `pb:"6"`
}

// SlotRange is a range of permit numbers, including both First and Last.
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

// BlockKind says why a client keeps a lock unavailable without holding it.
type BlockKind uint32

// These are the kinds of Block.
const (
	MinHold BlockKind = iota + 1
	LockDelay
	Reserved
)

// Block describes a client that keeps a lock unavailable without holding it, for example through a minimum hold.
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

// ExtendLease is a request to extend a lease. If Lease is 0, it only asks how much time is left.
type ExtendLease struct {
	LeaseID string        `pb:"1"`
	Lease   time.Duration `pb:"2"`
	Name    string        `pb:"3"`
}

// Extended is the response to ExtendLease.
type Extended struct {
	Left  time.Duration `pb:"1"`
	Token uint64        `pb:"2"`
	Locks []Part        `pb:"3"`
}

// ForceRelease is a request to take a lock from its holder.
type ForceRelease struct {
	Name   string `pb:"1"`
	Token  uint64 `pb:"2"`
	By     string `pb:"3"`
	Reason string `pb:"4"`
}

// ReleaseLease is a request to release a lease, or to cancel one that is still waiting in the queue.
type ReleaseLease struct {
	LeaseID string `pb:"1"`
	Name    string `pb:"2"`
	Token   uint64 `pb:"3"` // the token that the lease must have, or 0 for any token

	IfAbandoned bool `pb:"4"` // IfAbandoned releases the lease only if its last Acquire call ended without an answer.
	Unused      bool `pb:"5"` // Unused says that no work was done under the lease, so that it leaves no minimum hold.
}
