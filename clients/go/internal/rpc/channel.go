// Package rpc is a gRPC client on net/http, for the endpoints of one cluster.
package rpc

import (
	"context"
	"errors"
	"net"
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

// Channel has a link to one endpoint at a time. It connects on demand, and tries the endpoints in turn.
//
// Silence may be that of our own process. So a silent link, and the oldest silent attempt to connect, stay open until
// another one answers.
type Channel struct {
	ctx      context.Context
	settings *settings.Settings
	cluster  Cluster
	resolver *Resolver
	turn     int // only for the goroutine that connects

	mutex      sync.Mutex
	link       *Link         // nil: none
	kept       *Link         // a silent attempt to connect; nil: none
	skip       func()        // ends the wait for one endpoint
	connecting chan struct{} // closed when all endpoints were tried; nil: no attempt runs
	failure    error         // of the last attempt; nil: it succeeded
}

// NewChannel returns a channel whose connections end with ctx.
func NewChannel(ctx context.Context, s *settings.Settings, resolver *Resolver, cluster Cluster) *Channel {
	return &Channel{ctx: ctx, settings: s, cluster: cluster, turn: int(clock.Random() >> 48), resolver: resolver, skip: func() {}}
}

// Connect returns the current link, or tries each endpoint once.
func (c *Channel) Connect(ctx context.Context) (*Link, error) {
	return c.connect(ctx, (*Link).isUsable)
}

func (c *Channel) connect(ctx context.Context, isGood func(*Link) bool) (*Link, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if !isGood(c.link) {
		if c.connecting == nil {
			c.connecting = make(chan struct{})
			go c.tryEndpoints()
		}
		connecting := c.connecting
		c.mutex.Unlock()
		clock.Sleep(ctx, clock.Never, connecting)
		c.mutex.Lock()
	}
	if !isGood(c.link) {
		return nil, errNotConnected
	}
	return c.link, nil
}

func (c *Channel) locked(work func()) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	work()
}

// Skip makes a running attempt to connect continue at the next endpoint.
func (c *Channel) Skip() { c.locked(func() { c.skip() }) }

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

// use and endAttempts need the mutex.
func (c *Channel) use(link *Link) {
	if c.link != nil && c.link != link {
		c.link.Leave()
	}
	if c.link, c.failure = link, nil; c.kept == link {
		c.kept = nil
	}
	c.endAttempts()
}

func (c *Channel) endAttempts() {
	if c.skip(); c.kept != nil {
		c.kept.Close()
		c.kept = nil
	}
}

func (c *Channel) isConnected() (answers bool) {
	c.locked(func() { answers = c.link.answers() })
	return answers
}

func (c *Channel) tryEndpoints() {
	endpoints := c.cluster.Endpoints()
	c.resolver.prepare(endpoints)
	for i := 0; i < len(endpoints) && !c.isConnected() && c.ctx.Err() == nil; i++ {
		c.turn++
		if c.tryEndpoint(endpoints[c.turn%len(endpoints)], c.turn/len(endpoints)); !c.isConnected() {
			c.cluster.Failed()
		}
	}
	c.locked(func() {
		close(c.connecting)
		c.connecting = nil
	})
}

// Each round begins with another address of the host: one of them may accept connections, and not serve.
func (c *Channel) tryEndpoint(endpoint string, round int) {
	ctx, skip := context.WithCancel(c.ctx)
	defer skip()
	c.locked(func() { c.skip = skip })
	name, port, _ := net.SplitHostPort(endpoint)
	addresses, err := c.resolver.resolve(ctx, name)
	for i := 0; i < len(addresses) && !c.isConnected() && (i == 0 || ctx.Err() == nil); i++ {
		err = c.tryAddress(ctx, c.newLink(endpoint, net.JoinHostPort(addresses[(round+i)%len(addresses)], port)))
	}
	c.locked(func() {
		code := fault.Unreachable
		if fault.Has(err, fault.TLS) {
			code = fault.TLS
		}
		// An attempt that was cut short tells less than an earlier one.
		if err != nil && !c.link.answers() && (code == fault.TLS || ctx.Err() == nil || c.failure == nil) {
			c.failure = fault.New(code, "", "no endpoint can be reached: %s: %v", endpoint, err)
		}
	})
}

func (c *Channel) tryAddress(ctx context.Context, link *Link) error {
	var err error
	ended := make(chan struct{})
	go func() {
		failure := link.open()
		c.locked(func() {
			c.adopt(link, failure)
			err = failure
			close(ended)
		})
	}()
	clock.Sleep(ctx, connectTimeout, ended)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	select {
	case <-ended:
		return err
	default:
	}
	if c.kept == nil && !c.link.answers() {
		c.kept = link
	} else {
		link.Close()
	}
	return errSilent
}

// adopt takes the end of an attempt to connect. It needs the mutex.
func (c *Channel) adopt(link *Link, failure error) {
	if failure == nil && link.isUsable() && !c.link.answers() {
		c.use(link)
		return
	}
	if link.Close(); c.kept == link {
		c.kept = nil
	}
}
