package fencelock

// #include "fencelock.h"
import "C"

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"
)

// Failure is part of every error of this package: errors.As finds a *Failure in each.
type Failure struct {
	Code       int           // FL_E_* of fencelock.h
	Reason     string        // the server's constant, e.g. "NO_LEADER"
	Message    string        // what is wrong and what to do
	RetryAfter time.Duration // the server's advice; 0: none
}

func (f *Failure) Error() string { return f.Message }

// As is for errors.As.
func (f *Failure) As(target any) bool {
	failure, ok := target.(**Failure)
	if ok {
		*failure = f
	}
	return ok
}

// LockTimeout says that the lock was not granted in time. For errors.Is, it is a context.DeadlineExceeded.
type LockTimeout struct {
	Failure
	Holder *Holder // nil: unknown
}

// Is is for errors.Is.
func (e *LockTimeout) Is(target error) bool { return target == context.DeadlineExceeded }

// LockLost says that the lock is no longer held. Another client may hold it.
type LockLost struct {
	Failure
	Work error // what the function of WithLock returned

	Cause        LostCause // empty: unknown, released, or the lease is only too short
	By, ByReason string    // if an operator caused the loss: who, and why
}

// LostCause says why a lock was lost.
type LostCause string

// The causes of a loss.
const (
	LostLease          LostCause = "lease"           // no heartbeat was acknowledged in time
	LostExpired        LostCause = "expired"         // the servers received no heartbeat for the TTL
	LostSessionEnd     LostCause = "session_end"     // an operator ended the session
	LostForceRelease   LostCause = "force_release"   // an operator released the lock
	LostSessionUnknown LostCause = "session_unknown" // the lock was lost while the client was disconnected
	LostNoProgress     LostCause = "no_progress"     // no progress within MaxHold
	LostSecondHolder   LostCause = "second_holder"   // Redis granted the fast lock to another client, too
	LostStrictOnly     LostCause = "strict_only"     // the name is now reserved for the strict tier
	LostCredential     LostCause = "credential"      // the credential is no longer valid
	LostClosed         LostCause = "closed"          // another program closed the session
	LostClientClosed   LostCause = "client_closed"   // this program called Client.Close
)

func lostCause(cause uint32) LostCause { return LostCause(C.GoString(C.fl_lost_cause_name(cause))) }

func newLoss(name string, cause uint32, by, reason string) *LockLost {
	loss := lockLost("%s: %s", name, C.GoString(C.fl_lost_cause_text(cause)))
	if by != "" || reason != "" {
		loss.Message += fmt.Sprintf(" (%s: %s)", by, reason)
	}
	loss.Cause, loss.By, loss.ByReason = lostCause(cause), by, reason
	return loss
}

func (e *LockLost) Error() string {
	if e.Work == nil {
		return e.Message
	}
	return fmt.Sprintf("%s; the work returned: %v", e.Message, e.Work)
}

// Unwrap is for errors.Is and errors.As.
func (e *LockLost) Unwrap() error { return e.Work }

// Unavailable says that the cluster cannot answer at present: unreachable, without a leader, full, or over a limit. Retry
// later.
type Unavailable struct{ Failure }

const deadlineReason = "DEADLINE_EXCEEDED"

// Is makes an outage that lasted until the deadline of a wait a context.DeadlineExceeded, for errors.Is.
func (e *Unavailable) Is(target error) bool {
	return target == context.DeadlineExceeded && e.Reason == deadlineReason
}

// PermissionDenied says that the credential or certificate was refused, or does not allow this.
type PermissionDenied struct{ Failure }

// InvalidArgument names the argument or option in Field.
type InvalidArgument struct {
	Failure
	Field string
}

func invalidArgument(field, message string) error {
	return &InvalidArgument{Failure{Code: C.FL_E_INVALID, Reason: "INVALID_ARGUMENT", Message: message}, field}
}

func nilArgument(field string) error { return invalidArgument(field, field+" must not be nil") }

func negativeArgument(field string) error {
	return invalidArgument(field, field+" must not be negative")
}

// codeOf returns FL_OK for an error of another package.
func codeOf(err error) int {
	failure := &Failure{}
	errors.As(err, &failure)
	return failure.Code
}

// errorLogger returns a listener that logs errors, and repeats the same one at most once a minute.
func errorLogger(name string) func(error) {
	var lastCode int
	var lastTime time.Time
	return func(err error) {
		if codeOf(err) != lastCode || time.Since(lastTime) >= time.Minute {
			lastCode, lastTime = codeOf(err), time.Now()
			log.Printf("fencelock: still waiting for %s after an error: %v", name, err)
		}
	}
}

// errorOfCode is for native functions that return only a code.
func errorOfCode(code C.int) error {
	if code == C.FL_E_CLOSED {
		return &Failure{Code: C.FL_E_CLOSED, Reason: "CLOSED", Message: "the client is closed"}
	}
	return &Failure{Code: int(code), Message: C.GoString(C.fl_strerror(code))}
}

func newError(info *C.struct_fl_error_info) error {
	failure := Failure{int(info.code), C.GoString(&info.reason[0]), C.GoString(&info.message[0]),
		duration(C.uint64_t(info.retry_after_ms))}
	switch info.code {
	case C.FL_OK:
		return nil
	case C.FL_E_HELD, C.FL_E_TIMEOUT:
		holder := newHolder(&info.holder)
		if holder.Token == 0 {
			return &LockTimeout{failure, nil}
		}
		return &LockTimeout{failure, &holder}
	case C.FL_E_LOST, C.FL_E_STALE, C.FL_E_SESSION_GONE:
		return &LockLost{Failure: failure}
	case C.FL_E_UNREACHABLE, C.FL_E_NO_LEADER, C.FL_E_LIMITED, C.FL_E_NOSPACE:
		return &Unavailable{failure}
	case C.FL_E_DENIED, C.FL_E_CREDENTIAL, C.FL_E_TLS:
		return &PermissionDenied{failure}
	case C.FL_E_INVALID:
		return &InvalidArgument{failure, C.GoString(&info.field[0])}
	}
	return &failure
}
