package pure

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/session"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Timers stop while the machine is suspended. A loss is reported at most this long after it wakes up.
const tickMax = 250 * time.Millisecond

// cluster carries out the decisions of its session.
type cluster struct {
	*client
	streams, queries *rpc.Channel // two connections, so that no list or watch delays a heartbeat
	session          *session.Session
	tick             *time.Timer
	outbox           *rpc.Outbox // of the current stream; nil: none
	endStream        func()

	// For routing.go.
	id             string // that requests expect; empty: not known yet
	endpoints      []string
	past           map[string]bool // clusters that it has succeeded
	announced      uint64          // the version of the newest table at its endpoints
	reading        chan struct{}   // closed when its table was read; nil: no read runs
	pause, renewal backoff
}

func (c *client) addCluster(id string, endpoints []string) *cluster {
	k := &cluster{client: c, id: id, endpoints: endpoints, past: map[string]bool{}}
	k.streams = rpc.NewChannel(c.connections, c.Settings, c.resolver, k)
	k.queries = rpc.NewChannel(c.connections, c.Settings, c.resolver, k)
	k.session = session.New(c.Session, k)
	k.tick = time.AfterFunc(clock.Never, func() { k.lockedStep(func() {}) })
	c.clusters = append(c.clusters, k)
	return k
}

func (k *cluster) step(event func()) {
	now := clock.Now()
	k.session.Step(now, event)
	if next := k.session.Next(); next == clock.Never {
		k.tick.Stop()
	} else {
		k.tick.Reset(clock.Min(next-now, tickMax))
	}
	k.reportState()
}

func (k *cluster) lockedStep(event func()) { k.locked(func() { k.step(event) }) }

func (k *cluster) Connect() {
	var ctx context.Context
	ctx, k.endStream = context.WithCancel(k.connections)
	k.outbox = rpc.NewOutbox()
	go k.runStream(ctx, k.outbox)
}

func (k *cluster) Send(message wire.SessionRequest) {
	if k.outbox.Send(message); message.Close != nil {
		k.outbox.Finish()
	}
}

func (k *cluster) Drop(nextEndpoint bool) {
	k.endStream()
	_ = k.outbox.Close()
	if k.outbox = nil; nextEndpoint {
		k.queries.Avoid(k.streams.Switch())
		k.noteFailure()
	}
}

func (k *cluster) runStream(ctx context.Context, outbox *rpc.Outbox) {
	report := func(event func()) {
		k.lockedStep(func() {
			if k.outbox == outbox {
				event()
			}
		})
	}
	k.Credential.Reload(ctx)
	link, err := k.streams.Connect(ctx)
	for pause := retryMin; err != nil; pause = clock.Min(2*pause, 2*time.Second) {
		if !clock.Sleep(ctx, clock.Between(pause/2, pause), nil) {
			return // the session has given up
		}
		link, err = k.streams.Connect(ctx)
	}
	if err = rpc.Stream(ctx, link, "OpenSession", outbox, func(message *wire.SessionResponse) error {
		report(func() { k.session.Receive(message) })
		return nil
	}); err == nil {
		err = fault.New(fault.Unreachable, "", "the server ended the stream")
	}
	report(func() { k.session.Fail(err) })
}
