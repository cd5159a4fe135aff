package rpc

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"sync"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// net/http does not say when it waits for the HTTP/2 window, so a slow write looks the same as a full window. But the
// window cannot fill up while the gateway keeps up with the stream, and its answers show whether it does.
const (
	// backlogMin is the number of bytes without an answer from which the window may be full. It is half of the window
	// that a gateway offers when it has read everything.
	backlogMin = 16 << 10
	// writePatience is how long a write can take below that backlog. It exceeds a pause of a container with a CPU limit.
	writePatience = 250 * time.Millisecond
	// backlogPatience is how long a write can take above that backlog. It is not 0, because a burst also gets there.
	backlogPatience = 5 * time.Millisecond
)

// frame appends a message to out in gRPC's framing: a compression flag, the length, and the encoded bytes.
func frame(out []byte, message any) []byte {
	data := wire.Marshal(message)
	return append(binary.BigEndian.AppendUint32(append(out, 0), uint32(len(data))), data...)
}

// Outbox queues the outgoing messages of a stream, and serves as its HTTP request body. Sending never blocks.
type Outbox struct {
	changed *sync.Cond
	unread  []byte
	end     error

	taken        int       // the number of bytes that net/http has read
	answeredAt   int       // the value of taken when the gateway last sent a message
	writingSince time.Time // when net/http last took bytes, or zero if it has written them
	fullSockets  int       // the number of the link's sockets at which a write is waiting
	waiters      []waiter  // in the order of their positions
}

// waiter waits until the stream is written up to a position.
type waiter struct {
	position int
	written  chan struct{}
}

// NewOutbox returns an empty Outbox.
func NewOutbox() *Outbox { return &Outbox{changed: sync.NewCond(new(sync.Mutex))} }

// Send queues a message.
func (o *Outbox) Send(message any) { o.change(func() { o.unread = frame(o.unread, message) }) }

// NoteAnswer records that the gateway has sent a message.
func (o *Outbox) NoteAnswer() {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	o.answeredAt = o.taken
}

// addFullSockets records that a socket has filled up, or with -1 that it has taken its data.
func (o *Outbox) addFullSockets(n int) {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	if o.fullSockets += n; n > 0 {
		o.wakeUpTo(math.MaxInt)
	}
}

// Finish half-closes the stream after the queued messages.
func (o *Outbox) Finish() { o.change(func() { o.end = io.EOF }) }

// Close cancels the stream.
func (o *Outbox) Close() error {
	o.change(func() {
		o.unread, o.end = nil, io.ErrClosedPipe
		o.wakeUpTo(math.MaxInt)
	})
	return nil
}

// Flush returns a function that waits until the messages queued so far are written to the socket. That function returns
// early if the stream has ended, or if the socket or the window is full.
func (o *Outbox) Flush() (wait func()) {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	isWriting, patience := !o.writingSince.IsZero(), writePatience
	if o.taken-o.answeredAt >= backlogMin {
		patience = backlogPatience
	}
	if isWriting {
		patience -= time.Since(o.writingSince)
	}
	if o.end != nil || o.fullSockets > 0 || patience <= 0 || !isWriting && len(o.unread) == 0 {
		return func() {}
	}
	written := make(chan struct{})
	o.waiters = append(o.waiters, waiter{o.taken + len(o.unread), written})
	return func() { clock.Sleep(context.Background(), patience, written) }
}

func (o *Outbox) wakeUpTo(position int) {
	for ; len(o.waiters) > 0 && o.waiters[0].position <= position; o.waiters = o.waiters[1:] {
		close(o.waiters[0].written)
	}
}

func (o *Outbox) change(apply func()) {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	if o.end == nil {
		apply()
		o.changed.Signal()
	}
}

// Read gives the queued bytes to net/http. It blocks until there are some, or until the stream ends.
func (o *Outbox) Read(data []byte) (int, error) {
	o.changed.L.Lock()
	defer o.changed.L.Unlock()
	// net/http writes and flushes what it has read before it reads again.
	o.writingSince = time.Time{}
	o.wakeUpTo(o.taken)
	for len(o.unread) == 0 {
		if o.end != nil {
			return 0, o.end
		}
		o.changed.Wait()
	}
	n := copy(data, o.unread)
	o.unread, o.taken, o.writingSince = o.unread[n:], o.taken+n, time.Now()
	return n, nil
}
