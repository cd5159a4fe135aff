package rpc

import (
	"encoding/binary"
	"io"
	"sync"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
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
}

// NewOutbox returns an empty Outbox.
func NewOutbox() *Outbox { return &Outbox{changed: sync.NewCond(new(sync.Mutex))} }

// Send queues a message.
func (o *Outbox) Send(message any) { o.change(func() { o.unread = frame(o.unread, message) }) }

// Finish half-closes the stream after the queued messages.
func (o *Outbox) Finish() { o.change(func() { o.end = io.EOF }) }

// Close cancels the stream.
func (o *Outbox) Close() error {
	o.change(func() { o.unread, o.end = nil, io.ErrClosedPipe })
	return nil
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
	for len(o.unread) == 0 {
		if o.end != nil {
			return 0, o.end
		}
		o.changed.Wait()
	}
	n := copy(data, o.unread)
	o.unread = o.unread[n:]
	return n, nil
}
