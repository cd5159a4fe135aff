package main

import (
	"runtime"
	"syscall"
	"time"
	"unsafe"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

// Keeps the only processor of Go's scheduler: no goroutine and no callback runs, as in a long garbage collection.
// The heartbeats of the pure client are goroutines. So there it yields when the scheduler preempts it, as a busy loop does.
func block(duration time.Duration) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	left := syscall.NsecToTimespec(duration.Nanoseconds())
	for interrupted := true; interrupted; { // by the scheduler, which wants the processor back
		_, _, code := syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&left)), uintptr(unsafe.Pointer(&left)), 0)
		if interrupted = code != 0; !fencelock.Native {
			runtime.Gosched()
		}
	}
}
