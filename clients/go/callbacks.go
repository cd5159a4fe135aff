package fencelock

// #include "callbacks.h"
import "C"

import "unsafe"

// callback is cgo's type for a pointer to a function.
type callback = *[0]byte

//export fencelockDone
func fencelockDone(key unsafe.Pointer, _ C.int, result unsafe.Pointer, info *C.struct_fl_error_info) {
	k := callOf(key)
	k.result, k.err = result, newError(info)
	close(k.done)
}

//export fencelockState
func fencelockState(key unsafe.Pointer, state C.int, _ *C.struct_fl_error_info) {
	callOf(key).client.noteState(states[state])
}

//export fencelockAcquired
func fencelockAcquired(key unsafe.Pointer, code C.int, handle *C.struct_fl_lock, info *C.struct_fl_error_info) {
	if handle != nil {
		callOf(key).lock.adopt(handle)
	}
	fencelockDone(key, code, nil, info)
}

//export fencelockReleased
func fencelockReleased(key unsafe.Pointer, _ *C.struct_fl_lock, code C.int, info *C.struct_fl_error_info) {
	fencelockDone(key, code, nil, info)
}

//export fencelockWaitError
func fencelockWaitError(key unsafe.Pointer, info *C.struct_fl_error_info) {
	callOf(key).post(newError(info))
}

//export fencelockLost
func fencelockLost(_ unsafe.Pointer, handle *C.struct_fl_lock, cause C.int, by, reason *C.char) {
	if found, ok := locks.LoadAndDelete(handle); ok {
		lock := found.(*Lock)
		lock.lose(newLoss(lock.name, uint32(cause), C.GoString(by), C.GoString(reason)))
	}
}

//export fencelockWaiter
func fencelockWaiter(_ unsafe.Pointer, handle *C.struct_fl_lock) {
	if found, ok := locks.Load(handle); ok {
		close(found.(*Lock).contended)
	}
}

//export fencelockEvent
func fencelockEvent(key unsafe.Pointer, event *C.struct_fl_watch_event) {
	callOf(key).post(newEvent(event))
}

//export fencelockLeader
func fencelockLeader(key unsafe.Pointer, client *C.char, token C.uint64_t) {
	callOf(key).post(Leader{C.GoString(client), uint64(token)})
}

//export fencelockElected
func fencelockElected(key unsafe.Pointer, _ *C.struct_fl_election, token C.uint64_t) {
	k := callOf(key)
	k.latest = &leadership{token: uint64(token), lost: make(chan struct{})}
	k.post(k.latest)
}

//export fencelockDeposed
func fencelockDeposed(key unsafe.Pointer, _ *C.struct_fl_election, cause C.int) {
	k := callOf(key)
	k.latest.cause = lostCause(uint32(cause))
	close(k.latest.lost)
	k.post(deposal{k.latest})
}

//export fencelockElectionError
func fencelockElectionError(key unsafe.Pointer, _ *C.struct_fl_election, info *C.struct_fl_error_info) {
	callOf(key).post(newError(info))
}
