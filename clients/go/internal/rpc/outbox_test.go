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
	full.writingSince = time.Now().Add(-writePatience)
	ended.Send(wire.Empty{})
	ended.Flush()
	ended.Close()
	for _, outbox := range []*Outbox{full, ended} {
		if outbox.Flush(); len(outbox.waiters) != 0 {
			t.Fatal(outbox.waiters)
		}
	}
}

func TestAFlushDoesNotWaitForAGatewayThatHasStoppedReading(t *testing.T) {
	for hasAnswered, waiting := range map[bool]int{false: 0, true: 1} {
		outbox := NewOutbox()
		for len(outbox.unread) <= backlogMin {
			outbox.Send(wire.Empty{})
		}
		if _, err := outbox.Read(make([]byte, backlogMin)); err != nil {
			t.Fatal(err)
		}
		outbox.writingSince = time.Now().Add(-backlogPatience)
		if hasAnswered {
			outbox.NoteAnswer()
			outbox.writingSince = time.Now().Add(time.Hour) // so that a pause of this test does not matter
		}
		if outbox.Flush(); len(outbox.waiters) != waiting {
			t.Fatal(hasAnswered, outbox.waiters)
		}
	}
}
