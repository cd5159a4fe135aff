package wire

import "time"

// Holder has a lock.
type Holder struct {
	Client    string        `pb:"1"`
	Token     uint64        `pb:"2"`
	HeldFor   time.Duration `pb:"3"`
	Mode      Mode          `pb:"4"`
	LeaseLeft time.Duration `pb:"5"`
	FastToken uint64        `pb:"6"`
	Value     string        `pb:"8"`
	Slot      *uint32       `pb:"9"`
	IsLease   bool          `pb:"10"`
	Slots     []SlotRange   `pb:"12"`
}

// Waiter waits for a lock.
type Waiter struct {
	Client     string        `pb:"1"`
	WaitingFor time.Duration `pb:"2"`
	Mode       Mode          `pb:"3"`
}

// DescribeRequest requests a page of holders and waiters.
type DescribeRequest struct {
	Name     string `pb:"1"`
	PageSize uint32 `pb:"3"`
	Tier     Tier   `pb:"4"`
	Page     string `pb:"5"`
}

// DescribeResponse has waiters only after the last holder.
type DescribeResponse struct {
	Limit         uint32        `pb:"4"`
	Holders       []Holder      `pb:"5"`
	WaiterCount   uint32        `pb:"6"`
	Waiters       []Waiter      `pb:"7"`
	LockDelayLeft time.Duration `pb:"8"`
	NextPage      string        `pb:"12"`
	Blocks        []Block       `pb:"14"`
}

// ListRequest requests a page of one cluster's names.
type ListRequest struct {
	Prefix   string `pb:"1"`
	PageSize uint32 `pb:"2"`
	Page     string `pb:"3"`
	Tier     Tier   `pb:"5"`
}

// ListResponse can be empty without being the last page.
type ListResponse struct {
	Items    []ListItem `pb:"1"`
	NextPage string     `pb:"2"`
}

// ListItem is a name in use.
type ListItem struct {
	Name      string        `pb:"1"`
	Mode      Mode          `pb:"2"`
	Holders   uint32        `pb:"4"`
	Waiters   uint32        `pb:"5"`
	Client    string        `pb:"6"`
	Token     uint64        `pb:"7"`
	HeldFor   time.Duration `pb:"8"`
	FastToken uint64        `pb:"9"`
	Value     string        `pb:"10"`
	LeaseLeft time.Duration `pb:"11"`
	Block     *Block        `pb:"13"`
}

// HistoryRequest selects holds of a name.
type HistoryRequest struct {
	Name string        `pb:"1"`
	Ago  time.Duration `pb:"2"`
	Max  uint32        `pb:"3"`
}

// HistoryResponse has the current holds first.
type HistoryResponse struct {
	Holds             []Hold        `pb:"1"`
	More              bool          `pb:"2"`
	CompleteFor       time.Duration `pb:"3"`
	LossesCompleteFor time.Duration `pb:"4"`
}

// Hold is a current or past hold.
type Hold struct {
	Client   string        `pb:"1"`
	Identity string        `pb:"2"`
	Token    uint64        `pb:"3"`
	Mode     Mode          `pb:"4"`
	HeldFor  time.Duration `pb:"5"`
	EndedAgo time.Duration `pb:"6"`
	Cause    Cause         `pb:"7"`
	By       string        `pb:"8"`
	Reason   string        `pb:"9"`
	Value    string        `pb:"10"`
}

// WatchRequest without an index starts with the present holds.
type WatchRequest struct {
	Name      string `pb:"1"`
	IsPrefix  bool   `pb:"2"`
	FromIndex uint64 `pb:"3"`
}

// EventKind has the same numbers in libfencelock.
type EventKind uint32

// The kinds of events.
const (
	Present EventKind = iota + 1
	Granted
	Ended
	CaughtUp
	Restarted // from the client, never from a server
)

// Event is a response of Watch.
type Event struct {
	Kind   EventKind `pb:"1"`
	Name   string    `pb:"2"`
	Token  uint64    `pb:"3"`
	Client string    `pb:"4"`
	Mode   Mode      `pb:"5"`
	Cause  Cause     `pb:"6"`
	Index  uint64    `pb:"7"`
	Value  string    `pb:"9"`

	CauseText string `pb:"10"` // if not empty, more exact than Cause
}

// Placement is the response of GetPlacement.
type Placement struct {
	Table     string `pb:"1"`
	ClusterID string `pb:"2"`
}

// HealthCheckResponse belongs to gRPC's health service.
type HealthCheckResponse struct {
	Status uint32 `pb:"1"`
}

// NotServing is the status of a gateway without a leader.
const NotServing = 2
