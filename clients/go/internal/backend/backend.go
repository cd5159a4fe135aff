// Package backend is what the public package needs from libfencelock or from the client in pure Go. Errors are a
// *fault.Error, that of the context, or that of a function that the caller passed.
package backend

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

const (
	// WaitMax is the longest wait that each release and tier accepts in one request.
	WaitMax = 24 * time.Hour
	// LongWaitMax is the longest for a strict lock, from release 0.3.0.
	LongWaitMax = 30 * WaitMax
	// Forever is a wait without a limit.
	Forever time.Duration = math.MaxInt64
	// WaitersMax limits the waiters of a description.
	WaitersMax = 100
	// PageSize is the largest that servers allow.
	PageSize = 1000
)

// Options are fencelock.Options, and the choice of its constructor.
type Options struct {
	Endpoints, Name            string
	TTL, LockDelay, Timeout    time.Duration
	CA, Cert, Key, ServerName  string
	Credential, CredentialFile string
	BackgroundRelease          bool
}

// State is fencelock.State.
type State string

// The states.
const (
	Idle         State = "idle"
	Connected    State = "connected"
	Disconnected State = "disconnected"
	Closed       State = "closed"
)

// Client can be used from several goroutines. Close is called once.
type Client interface {
	Acquire(context.Context, Request) (Hold, error)
	Describe(context.Context, wire.DescribeRequest) (*wire.DescribeResponse, error)
	List(context.Context, wire.ListRequest) ([]wire.ListItem, error)
	ReleaseLease(context.Context, wire.ReleaseLease) error
	// ForceRelease fills in By with the client's name.
	ForceRelease(context.Context, wire.ForceRelease) error
	History(context.Context, wire.HistoryRequest) (*wire.HistoryResponse, error)
	// Watch calls handle on the caller's goroutine.
	Watch(ctx context.Context, request wire.WatchRequest, handle func(*wire.Event) error) error
	State() (State, error)
	Close()
}

// Request is an acquire with its listeners. It has passed Check.
type Request struct {
	wire.AcquireRequest
	MaxHold time.Duration

	// OnError runs on the caller's goroutine, and ends the wait by returning an error.
	OnError func(error) error
	// These run at most once, and must neither block nor call the back end.
	OnLost   func(fault.Loss)
	OnWaiter func()
}

// Hold is a granted lock. It stays held when it is dropped.
type Hold interface {
	Grant() wire.AcquireResponse
	Remaining() time.Duration
	// LostCause can know of a loss before OnLost runs.
	LostCause() fault.Cause
	Progress()
	// DelayClose makes a closing client wait for the release.
	DelayClose()
	// StartRelease blocks for at most 10 ms, and not beyond the context's deadline. It releases even if the context has ended.
	// Call the function once: it waits for the answer, for at most the timeout. Close completes the release.
	StartRelease(context.Context) (wait func() error)
}

// Lease is a Hold with a lease ID. Its end may show only in Remaining and LostCause.
type Lease interface {
	Hold
	Extend(context.Context, time.Duration) error
}

// NewLeaseID panics on a system without randomness, as crypto/rand itself does since Go 1.24.
func NewLeaseID() string {
	var bits [16]byte
	if _, err := rand.Read(bits[:]); err != nil {
		panic(err)
	}
	return fmt.Sprintf("s_%x", bits)
}
