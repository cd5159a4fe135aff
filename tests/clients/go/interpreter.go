// The interpreter of ../conformance/README.md for Go.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/fencelock/fencelock/clients/go/fencelocktest"
)

type fields map[string]any

// A command, and the object that it creates.
type command struct {
	id, verb string
	text     map[string]string
	of       *command
	ctx      context.Context
	cancel   func()
	object   any
}

var output sync.Mutex

func (c *command) number(key string) uint32 {
	n, _ := strconv.Atoi(c.text[key])
	return uint32(n)
}

func (c *command) flag(key string) bool { return c.number(key) != 0 }

func (c *command) time(key string) time.Duration {
	if c.text[key] == "forever" {
		return fencelock.Forever
	}
	return time.Duration(c.number(key)) * time.Millisecond
}

func (c *command) say(kind string, values fields) {
	line := c.id + "\t" + kind
	for key, value := range values {
		switch typed := value.(type) {
		case time.Duration:
			value = typed.Milliseconds()
		case bool:
			value = map[bool]int{true: 1}[typed]
		}
		line += fmt.Sprintf("\t%s=%v", key, value)
	}
	output.Lock()
	defer output.Unlock()
	fmt.Println(line)
}

func errorFields(err error) fields {
	f := fields{"message": err.Error(), "type": strings.TrimPrefix(fmt.Sprintf("%T", err), "*fencelock.")}
	var failure *fencelock.Failure
	if errors.As(err, &failure) {
		f["retry_after"] = failure.RetryAfter.Milliseconds()
	}
	switch e := err.(type) {
	case *fencelock.LockTimeout:
		if e.Holder != nil {
			f["holder"], f["holder_token"], f["holder_value"] = e.Holder.Client, e.Holder.Token, e.Holder.Value
		}
	case *fencelock.LockLost:
		f["cause"], f["by"], f["reason"] = e.Loss.Cause, e.Loss.By, e.Loss.Reason
	case *fencelock.InvalidArgument:
		f["field"] = e.Field
	case *fencelock.Failure:
		f["type"] = "Error"
	}
	if errors.Is(err, context.Canceled) {
		f["type"] = "Cancelled"
	}
	return f
}

func (c *command) newClient() error {
	client, err := fencelock.NewClient(fencelock.Options{Endpoints: c.text["endpoints"], Name: c.text["name"],
		TTL: c.time("ttl"), LockDelay: c.time("lock_delay"), Timeout: c.time("timeout"),
		CA: c.text["ca"], Cert: c.text["cert"], Key: c.text["key"], ServerName: c.text["server_name"],
		Credential: c.text["credential"], CredentialFile: c.text["credential_file"]})
	if err != nil {
		return err
	}
	c.object = client
	go func() {
		for state := fencelock.Idle; state != fencelock.Closed; {
			state, _ = client.NextState(c.ctx, state)
			c.say("state", fields{"state": state})
		}
	}()
	return nil
}

func (c *command) acquire(client *fencelock.Client) (fields, error) {
	var options []fencelock.LockOption
	for key, option := range map[string]fencelock.LockOption{"wait": fencelock.Wait(c.time("wait")),
		"shared": fencelock.Shared(), "permits": fencelock.Permits(c.number("permits")), "fast": fencelock.Fast(),
		"max_hold": fencelock.MaxHold(c.time("max_hold")), "min_hold": fencelock.MinHold(c.time("min_hold")),
		"value": fencelock.Value(c.text["value"]), "newest_only": fencelock.NewestOnly(), "take": fencelock.Take(c.number("take")),
		"lease": fencelock.Lease(c.time("lease")), "lease_id": fencelock.LeaseID(c.text["lease_id"])} {
		if _, isGiven := c.text[key]; isGiven {
			options = append(options, option)
		}
	}
	if c.flag("cancelled") {
		c.cancel()
	}
	lock, err := c.request(client, options)
	if err != nil {
		return nil, err
	}
	c.object = lock
	for _, m := range lock.Members() {
		c.say("member", fields{"name": m.Name, "mode": m.Mode, "slot": m.Slot, "slots": spaced(lock.SlotsOf(m.Name))})
	}
	go c.when(lock.Lost(), func() { c.say("lost", errorFields(lock.Check(0))) })
	go c.when(lock.Contended(), func() { c.say("waiter", nil) })
	return fields{"name": lock.Name(), "token": lock.Token(), "fast_token": lock.FastToken(), "slot": lock.Slot(),
		"slots": spaced(lock.Slots()), "lease_id": lock.LeaseID()}, nil
}

func spaced(numbers []int) string { return strings.Trim(fmt.Sprint(numbers), "[]") }

func (c *command) request(client *fencelock.Client, options []fencelock.LockOption) (*fencelock.Lock, error) {
	list, isSet := c.text["names"]
	if !isSet {
		return client.Acquire(c.ctx, c.text["name"], options...)
	}
	var members []fencelock.Member
	for _, item := range strings.Split(list, ",") {
		if mode, name, ok := strings.Cut(item, ":"); ok {
			permits, _ := strconv.Atoi(mode)
			members = append(members, fencelock.Member{Name: name, Mode: choose(permits == 0, mode, ""), Permits: uint32(permits)})
		}
	}
	return client.AcquireAll(c.ctx, members, options...)
}

func (c *command) when(closed <-chan struct{}, report func()) {
	select {
	case <-closed:
		report()
	case <-c.ctx.Done(): // the lock is dropped
	}
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

func (c *command) tier() []fencelock.QueryOption {
	return choose(c.flag("fast"), []fencelock.QueryOption{fencelock.FastTier()}, nil)
}

func (c *command) describe(client *fencelock.Client) (fields, error) {
	d, err := client.Describe(context.Background(), c.text["name"], c.tier()...)
	if err != nil {
		return nil, err
	}
	for i, h := range append(d.Holders, d.Blockers...) {
		c.say(choose(i < len(d.Holders), "holder", "blocker"), fields{"client": h.Client, "token": h.Token, "mode": h.Mode,
			"held_for": h.HeldFor, "lease_left": h.LeaseLeft, "value": h.Value, "slot": h.Slot, "kind": h.Kind,
			"waits_for": h.WaitsFor, "slots": spaced(h.Slots)})
	}
	for _, w := range d.Waiters {
		c.say("waiter", fields{"client": w.Client, "mode": w.Mode, "waiting_for": w.WaitingFor})
	}
	return fields{"waiter_count": d.WaiterCount, "limit": d.Limit, "lock_delay_left": d.LockDelayLeft}, nil
}

func (c *command) names(client *fencelock.Client) (fields, error) {
	names, err := client.Names(context.Background(), c.text["prefix"], c.tier()...)
	for _, n := range names {
		c.say("name", fields{"name": n.Name, "mode": n.Mode, "holders": n.Holders, "waiters": n.Waiters,
			"client": n.Client, "token": n.Token, "held_for": n.HeldFor, "value": n.Value, "kind": n.Kind})
	}
	return nil, err
}

func (c *command) history(client *fencelock.Client) (fields, error) {
	found, err := client.History(c.ctx, c.text["name"], fencelock.HistoryOptions{Ago: c.time("ago"), Max: c.number("max")})
	if err != nil {
		return nil, err
	}
	for _, h := range found.Holds {
		c.say("hold", fields{"client": h.Client, "identity": h.Identity, "token": h.Token, "mode": h.Mode,
			"held_for": h.HeldFor, "ended_ago": h.EndedAgo, "cause": h.Cause, "by": h.By, "reason": h.Reason, "value": h.Value})
	}
	return fields{"more": found.More}, nil
}

func (c *command) watch(client *fencelock.Client) (fields, error) {
	watch := choose(c.flag("prefix"), client.WatchPrefix, client.Watch)
	return nil, watch(c.ctx, c.text["name"], func(e fencelock.Event) error {
		c.say("event", fields{"kind": e.Kind, "name": e.Name, "client": e.Client, "token": e.Token, "mode": e.Mode,
			"cause": e.Cause, "value": e.Value})
		return nil
	})
}

func (c *command) observe(client *fencelock.Client) (fields, error) {
	return nil, client.Observe(c.ctx, c.text["name"], func(leader fencelock.Leader) error {
		c.say("leader", fields{"client": leader.Client, "token": leader.Token, "value": leader.Value})
		return nil
	})
}

func (c *command) lead(client *fencelock.Client) (fields, error) {
	ends := make(chan string)
	c.object = ends
	return nil, client.Lead(c.ctx, c.text["name"], func(ctx context.Context, lock *fencelock.Lock) error {
		c.say("began", fields{"token": lock.Token(), "is_go": true})
		var how string
		select {
		case how = <-ends:
		case <-ctx.Done():
			c.say("stopping", nil)
			how = <-ends
		}
		if how == "check" {
			return lock.Check(time.Hour)
		}
		return choose(how == "fail", errors.New("a bug"), nil)
	}, fencelock.MaxHold(c.time("max_hold")), fencelock.Value(c.text["value"]))
}

func (c *command) elect(client *fencelock.Client) (_ fields, err error) {
	options := fencelock.ElectionOptions{
		MaxHold: c.time("max_hold"),
		Value:   c.text["value"],
		OnError: choose(c.flag("listen"), func(err error) { c.say("failed", errorFields(err)) }, nil),
	}
	c.object, err = client.NewElection(c.text["name"], options)
	return nil, err
}

func (c *command) progress() (err error) {
	defer func() {
		if refusal := recover(); refusal != nil {
			err = refusal.(*fencelock.InvalidArgument)
		}
	}()
	c.of.object.(interface{ Progress() }).Progress()
	return nil
}

func (c *command) run() (fields, error) {
	switch c.verb {
	case "client":
		return nil, c.newClient()
	case "state":
		return fields{"state": c.of.object.(*fencelock.Client).State()}, nil
	case "close":
		c.of.object.(interface{ Close() }).Close()
	case "cancel":
		c.of.cancel()
	case "check":
		lock := c.of.object.(*fencelock.Lock)
		return fields{"remaining": lock.Remaining()}, lock.Check(c.time("need"))
	case "progress":
		return nil, c.progress()
	case "release":
		return nil, c.of.object.(*fencelock.Lock).Release()
	case "extend":
		return nil, c.of.object.(*fencelock.Lock).Extend(c.ctx, c.time("lease"))
	case "release_lease":
		return nil, c.of.object.(*fencelock.Client).ReleaseLease(c.ctx, c.text["name"], c.text["lease_id"])
	case "force_release":
		token, _ := strconv.ParseInt(c.text["token"], 10, 64)
		released, err := c.of.object.(*fencelock.Client).ForceRelease(c.ctx, c.text["name"], uint64(token), c.text["reason"])
		return fields{"released": released}, err
	case "finish":
		c.of.object.(chan string) <- c.text["how"]
	case "lease_id":
		return fields{"lease_id": fencelock.NewLeaseID()}, nil
	case "drop":
		c.of.object = nil
		c.of.cancel()
		runtime.GC()
		runtime.GC()
	case "leads":
		election := c.of.object.(*fencelock.Election)
		return fields{"leads": election.IsLeader(c.time("need")), "token": election.Token()}, nil
	case "resign":
		return nil, c.of.object.(*fencelock.Election).Resign()
	case "key":
		return fields{"key": fencelock.IdempotencyKey(c.text["name"], c.text["item"])}, nil
	case "block":
		block(c.time("for"))
	case "node":
		node, err := fencelocktest.Start()
		if c.object = node; err != nil {
			return nil, err
		}
		return fields{"endpoints": node.Endpoints}, nil
	case "reset":
		return nil, c.of.object.(*fencelocktest.Node).Reset()
	case "hold", "free", "lose":
		node := c.of.object.(*fencelocktest.Node)
		verbs := map[string]func(string) error{"hold": node.Hold, "free": node.Free, "lose": node.Lose}
		return nil, verbs[c.verb](c.text["name"])
	default:
		verbs := map[string]func(*fencelock.Client) (fields, error){"acquire": c.acquire, "describe": c.describe,
			"names": c.names, "history": c.history, "watch": c.watch, "observe": c.observe, "elect": c.elect, "lead": c.lead}
		return verbs[c.verb](c.of.object.(*fencelock.Client))
	}
	return nil, nil
}

func main() {
	commands := map[string]*command{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		c := &command{id: words[0], verb: words[1], text: map[string]string{}}
		for _, word := range words[2:] {
			key, value, _ := strings.Cut(word, "=")
			c.text[key] = value
		}
		c.ctx, c.cancel = context.WithCancel(context.Background())
		output.Lock() // the object was created before its answer, which the race detector cannot see through a pipe
		c.of, commands[c.id] = commands[c.text["of"]], c
		output.Unlock()
		go func() {
			if answer, err := c.run(); err != nil {
				c.say("error", errorFields(err))
			} else {
				c.say("ok", answer)
			}
		}()
	}
}
