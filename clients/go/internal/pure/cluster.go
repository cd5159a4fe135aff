package pure

import (
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/session"
)

// Timers stop while the machine is suspended. A loss is reported at most this long after it wakes up.
const tickMax = 250 * time.Millisecond

// cluster carries out the decisions of its session.
type cluster struct {
	*client
	streams, queries *rpc.Channel // two connections, so that no list or watch delays a heartbeat
	session          *session.Session
	tick             *time.Timer
	current, kept    *stream // nil: none

	// For routing.go.
	id             string // that requests expect; empty: not known yet
	endpoints      []string
	past           map[string]bool // clusters that it has succeeded
	announced      uint64          // the version of the newest table at its endpoints
	reading        chan struct{}   // closed when its table was read; nil: no read runs
	pause, renewal pacing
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
