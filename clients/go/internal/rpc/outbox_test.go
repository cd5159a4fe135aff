package rpc

import (
	"net"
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

func TestAFlushDoesNotWaitForASocketThatOtherCallsHaveFilled(t *testing.T) {
	if !seesFullSockets {
		t.Skip("this system does not report a full socket")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0") // It reads nothing.
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	link, outbox := new(Link), NewOutbox()
	link.outbox.Store(outbox)
	outbox.Send(wire.Empty{})
	outbox.Flush()
	woken, hasWritten := outbox.waiters[0].written, make(chan struct{})
	go func() {
		defer close(hasWritten)
		_, _ = (&connection{Conn: socket, link: link}).Write(make([]byte, 64<<20))
	}()
	<-woken
	if outbox.Flush(); len(outbox.waiters) != 0 {
		t.Fatal("a flush waits for the full socket")
	}
	socket.Close()
	<-hasWritten
	if outbox.Flush(); len(outbox.waiters) != 1 {
		t.Fatal("a flush does not wait after the blocked write has ended")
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
