// Package rpc is a gRPC client on net/http, for the endpoints of one cluster.
package rpc

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/settings"
)

const connectTimeout = 2 * time.Second // for each address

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
type Channel struct {
	ctx      context.Context
	settings *settings.Settings
	cluster  Cluster
	resolver *Resolver
	turn     int // only for the goroutine that connects

	mutex      sync.Mutex
	link       *Link         // nil: none
	abort      func()        // ends the attempt at one endpoint
	connecting chan struct{} // closed when all endpoints were tried; nil: no attempt runs
	failure    *fault.Error  // of the last attempt
}

// NewChannel returns a channel whose connections end with ctx.
func NewChannel(ctx context.Context, s *settings.Settings, resolver *Resolver, cluster Cluster) *Channel {
	return &Channel{ctx: ctx, settings: s, cluster: cluster, turn: int(clock.Random() >> 48), resolver: resolver, abort: func() {}}
}

// Connect returns the current link, or tries each endpoint once.
func (c *Channel) Connect(ctx context.Context) (*Link, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if !c.link.isUsable() {
		if c.connecting == nil {
			c.connecting = make(chan struct{})
			go c.tryEndpoints()
		}
		connecting := c.connecting
		c.mutex.Unlock()
		clock.Sleep(ctx, clock.Never, connecting)
		c.mutex.Lock()
	}
	if !c.link.isUsable() {
		return nil, fault.New(fault.Unreachable, "", "no endpoint answered in time")
	}
	return c.link, nil
}

// Switch ends the calls at the current endpoint, or the attempt to reach it. It returns the address that it left, if any.
func (c *Channel) Switch() (address string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.abort(); c.link == nil {
		return ""
	}
	c.link.close()
	return c.link.address
}

// Avoid ends the calls at an address that has failed for another channel.
func (c *Channel) Avoid(address string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.link != nil && c.link.address == address {
		c.link.close()
	}
}

// Explain adds the cause to an error that no endpoint was reached.
func (c *Channel) Explain(err error) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	fuller := fault.Of(err)
	if fuller.Code != fault.Unreachable || fuller.Reason == fault.WrongCluster || c.failure == nil {
		return err
	}
	fuller.Code, fuller.Message = c.failure.Code, "no endpoint can be reached: "+c.failure.Message
	return &fuller
}

func (c *Channel) tryEndpoints() {
	var link *Link
	endpoints := c.cluster.Endpoints()
	c.resolver.prepare(endpoints)
	for i := 0; i < len(endpoints) && link == nil && c.ctx.Err() == nil; i++ {
		c.turn++
		if link = c.tryEndpoint(endpoints[c.turn%len(endpoints)], c.turn/len(endpoints)); link == nil {
			c.cluster.Failed()
		}
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	close(c.connecting)
	c.link, c.connecting = link, nil
}

// Each round begins with another address of the host: one of them may accept connections, and not serve.
func (c *Channel) tryEndpoint(endpoint string, round int) (link *Link) {
	ctx, abort := context.WithCancel(c.ctx)
	defer abort()
	c.mutex.Lock()
	c.abort = abort
	c.mutex.Unlock()
	name, port, _ := net.SplitHostPort(endpoint)
	addresses, err := c.resolver.resolve(ctx, name)
	for i := 0; i < len(addresses) && link == nil; i++ {
		link, err = c.openLink(ctx, endpoint, net.JoinHostPort(addresses[(round+i)%len(addresses)], port))
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	switch {
	case err == nil:
		c.failure = nil
	case fault.Has(err, fault.TLS):
		c.failure = fault.New(fault.TLS, "", "%s: %v", endpoint, err)
	case ctx.Err() == nil || addresses == nil && c.failure == nil:
		c.failure = fault.New(fault.Unreachable, "", "%s: %v", endpoint, err)
	case c.failure == nil: // the session has less patience than connectTimeout
		c.failure = fault.New(fault.Unreachable, "", "%s did not answer: the server is stalled or cut off, or this is not a gRPC port", endpoint)
	}
	return link
}
