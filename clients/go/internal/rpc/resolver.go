package rpc

import (
	"context"
	"fmt"
	"net"
	"sort"
	"sync"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
)

const lookupPatienceMax = 300 * time.Millisecond

// Resolver has the addresses for all channels of a client. They outlast a failure of DNS. Lookups run in the background:
// Go's resolver may ignore a cancelled context, and a late answer serves the next connection.
type Resolver struct {
	ctx      context.Context
	lookUp   func(context.Context, string) ([]string, error)
	patience time.Duration // if addresses are known: a part of the time in which a session must reach its next endpoint

	mutex sync.Mutex
	hosts map[string]*host
}

type host struct {
	addresses []string
	err       error
	lookingUp chan struct{} // closed at the end of the running lookup; nil: none runs
}

// NewResolver returns one for sessions with this TTL, whose lookups end with ctx.
func NewResolver(ctx context.Context, ttl time.Duration) *Resolver {
	return &Resolver{ctx: ctx, lookUp: net.DefaultResolver.LookupHost, patience: clock.Min(ttl/12, lookupPatienceMax),
		hosts: map[string]*host{}}
}

// prepare looks up new hosts now: DNS may be down when they are needed.
func (r *Resolver) prepare(endpoints []string) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, endpoint := range endpoints {
		if name, _, _ := net.SplitHostPort(endpoint); r.hosts[name] == nil {
			r.startLookup(name)
		}
	}
}

// resolve returns the latest addresses, or why there are none.
func (r *Resolver) resolve(ctx context.Context, name string) ([]string, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	h := r.startLookup(name)
	done, patience := h.lookingUp, r.patience
	if h.addresses == nil {
		patience = connectTimeout
	}
	r.mutex.Unlock()
	clock.Sleep(ctx, patience, done)
	r.mutex.Lock()
	if h.addresses == nil {
		return nil, h.err
	}
	return h.addresses, nil
}

// startLookup needs the mutex. A host has one lookup at a time.
func (r *Resolver) startLookup(name string) *host {
	h := r.hosts[name]
	if h == nil {
		h = &host{err: fmt.Errorf("DNS does not answer for %s", name)}
		r.hosts[name] = h
	}
	if h.lookingUp == nil {
		h.lookingUp = make(chan struct{})
		go r.update(h, name)
	}
	return h
}

func (r *Resolver) update(h *host, name string) {
	found, err := r.lookUp(r.ctx, name)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if h.err = err; err == nil {
		sort.Strings(found) // name servers shuffle their answers, but a channel tries the addresses in turn
		h.addresses = found
	}
	close(h.lookingUp)
	h.lookingUp = nil
}
