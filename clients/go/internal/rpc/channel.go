// Package rpc is a gRPC client on net/http, for the endpoints of one cluster.
package rpc

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/settings"
)

const (
	connectTimeout = 2 * time.Second // for each address
	stallLimit     = 30 * time.Second
)

var (
	errNotConnected = fault.New(fault.Unreachable, "", "no endpoint answered in time")
	errSilent       = errors.New("no HTTP/2 response: the server is stalled or cut off, or this is not a gRPC port")
)

// Cluster is the owner of a Channel, which holds no mutex while it calls these methods.
type Cluster interface {
	// Endpoints is never empty.
	Endpoints() []string
	// ID is the cluster that calls expect; empty: any.
	ID() string
	// Meet gets the IDs and the version of the table that a response names. False: it is another cluster.
	Meet(lineage []string, version uint64) bool
	// Failed says that an endpoint does not serve.
	Failed()
}

// Channel has a link to one endpoint at a time. It connects on demand, and lets its attempts race.
//
// Silence may be that of our own process. So a silent link, and the oldest silent attempt to connect, stay open until
// another one answers.
type Channel struct {
	ctx      context.Context
	settings *settings.Settings
	cluster  Cluster
	resolver *Resolver

	mutex    sync.Mutex
	link     *Link // nil: none
	kept     *Link // a silent attempt to connect; nil: none
	race     race
	changed  chan struct{} // closed when an attempt has an answer, or fails
	failure  error         // of the last attempt; nil: it succeeded
	failedAt string        // the endpoint of that attempt
}

// NewChannel returns a channel whose connections end with ctx.
func NewChannel(ctx context.Context, s *settings.Settings, resolver *Resolver, cluster Cluster) *Channel {
	return &Channel{ctx: ctx, settings: s, cluster: cluster, resolver: resolver, race: newRace(s.Session.TTL, s.Timeout),
		changed: make(chan struct{})}
}

// Connect returns the current link, or dials until one wins or each endpoint has failed. The attempts outlast ctx.
func (c *Channel) Connect(ctx context.Context) (*Link, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	var endpoints []string
	if !c.link.answers() {
		c.unlocked(func() { endpoints = c.cluster.Endpoints() })
	}
	lastTurn := c.race.firstOpenTurn() + len(endpoints)
	for !c.link.answers() {
		if ctx.Err() != nil || c.ctx.Err() != nil || c.race.firstOpenTurn() >= lastTurn {
			return nil, errNotConnected
		}
		if clock.Now() >= c.race.nextDial() {
			c.dial(endpoints)
		}
		pause, changed := c.race.nextDial()-clock.Now(), c.changed
		c.unlocked(func() { clock.Sleep(ctx, pause, changed) })
	}
	return c.link, nil
}

func (c *Channel) locked(work func()) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	work()
}

func (c *Channel) unlocked(work func()) {
	c.mutex.Unlock()
	defer c.mutex.Lock()
	work()
}

// Switch ends the calls at the current endpoint, and the attempts to connect.
func (c *Channel) Switch() {
	c.locked(func() {
		if c.endAttempts(); c.link != nil {
			c.link.Close()
		}
	})
}

// Avoid ends the calls at the address of a link that has failed for another channel.
func (c *Channel) Avoid(failed *Link) {
	c.locked(func() {
		if c.link != nil && c.link.address == failed.address {
			c.link.Close()
		}
	})
}

// Return sends later calls to a link that was left, and has answered after all.
func (c *Channel) Return(link *Link) {
	c.locked(func() {
		link.isLeft.Store(false)
		c.race.extra = 0
		c.use(link)
	})
}

// Failure says why no endpoint was reached; nil: one was, or none has failed yet.
func (c *Channel) Failure() (err error) {
	c.locked(func() { err = c.failure })
	return err
}

// Explain adds the cause to an error that no endpoint was reached.
func (c *Channel) Explain(err error) error {
	fuller, failure := fault.Of(err), fault.Of(c.Failure())
	if fuller.Code != fault.Unreachable || fuller.Reason == fault.WrongCluster || failure.Code == fault.None {
		return err
	}
	fuller.Code, fuller.Message = failure.Code, failure.Message
	return &fuller
}

// stallMax is how long our own process may be silent, if no other endpoint answers.
func (c *Channel) stallMax() time.Duration {
	return clock.Max(clock.Min(c.settings.Session.TTL/2, stallLimit), connectTimeout)
}

// endSilence ends the race for a silent link that has answered first.
func (c *Channel) endSilence(link *Link) {
	c.locked(func() {
		if link.isSilent.Swap(false) && link == c.link && link.isUsable() {
			c.race.extra = 0
			c.use(link)
		}
	})
}

// use, endAttempts and wakeCallers need the mutex.
func (c *Channel) use(link *Link) {
	if c.link != nil && c.link != link {
		c.link.Leave()
	}
	link.hasWon = true
	c.link, c.failure, c.race.turn = link, nil, link.turn+1
	c.endAttempts()
}

func (c *Channel) endAttempts() {
	if c.race.end(); c.kept != nil {
		c.kept.Close()
		c.kept = nil
	}
	c.wakeCallers()
}

func (c *Channel) wakeCallers() {
	close(c.changed)
	c.changed = make(chan struct{})
}
