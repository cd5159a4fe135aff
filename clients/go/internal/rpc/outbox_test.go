package rpc

import (
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func TestAFlushEndsOnlyWhenAllOfItsBytesAreWritten(t *testing.T) {
	outbox := NewOutbox()
	outbox.Send(wire.Empty{}) // five bytes
	outbox.Flush()
	outbox.Send(wire.Empty{})
	for read, waiting := range []int{1, 1, 0} { // The third read shows that the first six bytes are written.
		if _, err := outbox.Read(make([]byte, 3)); err != nil || len(outbox.waiters) != waiting {
			t.Fatal(read, err, outbox.waiters)
		}
	}
}

func TestAFlushDoesNotWaitForAFullSocketOrAnEndedStream(t *testing.T) {
	full, ended := NewOutbox(), NewOutbox()
	full.Send(wire.Empty{})
	full.writingSince = time.Now().Add(-stallMin)
	ended.Send(wire.Empty{})
	ended.Flush()
	ended.Close()
	for _, outbox := range []*Outbox{full, ended} {
		if outbox.Flush(); len(outbox.waiters) != 0 {
			t.Fatal(outbox.waiters)
		}
	}
}
