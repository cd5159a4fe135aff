// Package fault defines the errors that both back ends return. They mirror the errors of libfencelock.
package fault

import (
	"context"
	"fmt"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// These error codes have the same values as the FL_E_* constants in fencelock.h.
const (
	None        = 0
	Invalid     = -2
	NoSpace     = -8
	NotFound    = -10
	Closed      = -14
	Timeout     = -15
	Unreachable = -16
	Denied      = -17
	Stale       = -19
	Lost        = -20
	SessionGone = -21
	Protocol    = -22
	Unsupported = -23
	Internal    = -24
	Held        = -25
	NoLeader    = -26
	Limited     = -27
	Conflict    = -28
	Credential  = -30
	TLS         = -31
	Superseded  = -32
)

// These are the error reasons that make the client send a request to another endpoint or cluster.
const (
	RateLimited      = "RATE_LIMITED"
	WrongCluster     = "WRONG_CLUSTER"
	WrongHome        = "WRONG_HOME"
	WatchInterrupted = "WATCH_INTERRUPTED"
)

// OutOfTime is the Reason of an error for a connection failure that lasted until the deadline of the caller's context.
const OutOfTime = "DEADLINE_EXCEEDED"

// Error is the error type of both back ends. One value can be shared between requests, so modify only a copy. If a
// server's error has no Reason, it does not come from a Fencelock gateway.
type Error struct {
	Code                   int
	Reason, Message, Field string
	RetryAfter             time.Duration
	Holder                 wire.Holder
	// If a request was refused, Block may say what keeps the lock unavailable. Otherwise it is nil.
	Block *wire.Block
	Cause Cause // why the session ended, if Code is SessionGone
}

func (e *Error) Error() string { return e.Message }

// ErrClosed is the error of all calls on a closed client.
var ErrClosed = New(Closed, "CLOSED", "the client is closed")

// New returns an Error whose message is formatted as by fmt.Sprintf.
func New(code int, reason, format string, arguments ...any) *Error {
	return &Error{Code: code, Reason: reason, Message: fmt.Sprintf(format, arguments...)}
}

// NewInvalid returns the error for an invalid argument, whose name is field.
func NewInvalid(field, format string, arguments ...any) error {
	err := New(Invalid, "INVALID_ARGUMENT", format, arguments...)
	err.Field = field
	return err
}

// Interrupted returns the error for a call whose context has ended. Normally that is ctx.Err(). If the deadline has
// passed and failure is an outage, the result describes that outage instead.
func Interrupted(ctx context.Context, failure error) error {
	named := Of(failure)
	if ctx.Err() != context.DeadlineExceeded || !Has(failure, Unreachable, NoLeader, TLS) {
		return ctx.Err()
	}
	if named.Reason != OutOfTime {
		named.Reason, named.Message = OutOfTime, fmt.Sprintf("%v: %s", ctx.Err(), named.Message)
	}
	return &named
}

// Of returns a copy of the *Error err. If err is nil or has another type, it returns the zero Error, whose code is
// None.
func Of(err error) Error {
	if own, ok := err.(*Error); ok {
		return *own
	}
	return Error{}
}

// Has says whether err has one of the codes.
func Has(err error, codes ...int) bool {
	for _, code := range codes {
		if Of(err).Code == code {
			return true
		}
	}
	return false
}

var codeOfStatus = map[uint32]int{
	1:  Closed,      // CANCELLED
	3:  Invalid,     // INVALID_ARGUMENT
	4:  Unreachable, // DEADLINE_EXCEEDED
	5:  NotFound,    // NOT_FOUND
	7:  Denied,      // PERMISSION_DENIED
	8:  Limited,     // RESOURCE_EXHAUSTED
	9:  Conflict,    // FAILED_PRECONDITION
	10: NoLeader,    // ABORTED
	11: Invalid,     // OUT_OF_RANGE
	12: Unsupported, // UNIMPLEMENTED
	14: NoLeader,    // UNAVAILABLE
	16: Credential,  // UNAUTHENTICATED
}

var codeOfReason = map[string]int{"SESSION_NOT_FOUND": SessionGone, "DISK_FULL": NoSpace, "MEMORY_FULL": NoSpace,
	"STATES_DIFFER": NoSpace, WrongCluster: Unreachable, "STALE_TOKEN": Stale, "REQUEST_ENDED": Lost, "LEASE_NOT_FOUND": Lost}

// FromStatus converts the status that a server has sent into an *Error.
func FromStatus(status wire.Status) error {
	code := codeOfStatus[status.Code]
	switch {
	case codeOfReason[status.Reason] != None:
		code = codeOfReason[status.Reason]
	case code == None:
		code = Internal
	case code == NoLeader && status.Reason == "":
		code = Unreachable
	}
	if status.Message == "" {
		status.Message = fmt.Sprint("the call failed with gRPC code ", status.Code)
	}
	return &Error{Code: code, Reason: status.Reason, Message: status.Message, Field: status.Field,
		RetryAfter: status.RetryAfter}
}
