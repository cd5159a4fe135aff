package pure

import (
	"context"
	"errors"
	"math"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// errRestart makes the watch start from the beginning. The application then forgets all holders, and each cluster lists
// its holders again.
var errRestart = errors.New("the watch starts again")

type watch struct {
	*client
	names     scope
	handle    func(*wire.Event) error
	hasEvents bool // whether an event was delivered since the watch last started
	hasWorked bool // whether one was ever delivered
}

func (c *client) Watch(ctx context.Context, request wire.WatchRequest, handle func(*wire.Event) error) error {
	w := &watch{client: c, names: scope{request.Name, request.IsPrefix}, handle: handle}
	return c.run(ctx, func(ctx context.Context) error {
		for {
			if err := w.followHomes(ctx); err != errRestart {
				return err
			}
			if w.hasEvents {
				w.hasEvents = false
				if err := handle(&wire.Event{Kind: wire.Restarted}); err != nil {
					return err
				}
			}
			clock.Sleep(ctx, retryBackoff.Pause(0), nil)
		}
	})
}

func (w *watch) followHomes(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if w.names.isPrefix {
		if err := w.readTable(ctx, w.Timeout, w.tableSource); err != nil {
			return err
		}
	}
	homes, changed := w.homes(w.names)
	events, failures := make(chan *wire.Event), make(chan error, len(homes))
	for _, k := range homes {
		f := &feed{route: w.newRoute(&w.names, w.Timeout), cluster: k, events: events, isRestart: w.hasWorked}
		go func() { failures <- f.follow(ctx) }()
	}
	for behind := len(homes); err == nil; {
		select {
		case event := <-events:
			if err = ctx.Err(); event.Kind == wire.CaughtUp {
				behind--
				changed, err = w.restartIfMoved(homes, err)
			}
			if err == nil && (event.Kind != wire.CaughtUp || behind <= 0) {
				w.hasEvents, w.hasWorked, err = true, true, w.handle(event)
			}
		case <-changed:
			changed, err = w.restartIfMoved(homes, nil)
		case err = <-failures:
			_, err = w.restartIfMoved(homes, err)
		}
	}
	return err
}

func (w *watch) restartIfMoved(watched []*cluster, err error) (<-chan struct{}, error) {
	homes, changed := w.homes(w.names)
	for _, k := range homes {
		if !k.isAmong(watched) || len(homes) != len(watched) {
			return changed, errRestart
		}
	}
	return changed, err
}

// feed is the part of a watch that reads from one cluster. Once it has listed the current holders, it can resume a
// broken call without missing events.
type feed struct {
	*route
	cluster *cluster
	events  chan<- *wire.Event

	hasEvents, hasCaughtUp bool
	isRestart              bool // whether an earlier feed of the watch has had events
	isConnected            bool // whether the current call has received an event
	// sender is the ID of the cluster that sent the events. An index is meaningful only in that cluster.
	sender string
	index  uint64
	// known is the number of delivered events that have this index. repeats is how many of them the current call will
	// still send again.
	known, repeats int
}

func (f *feed) follow(ctx context.Context) error {
	for last := error(nil); ; {
		err := f.attempt(ctx)
		if ctx.Err() != nil && f.isConnected {
			return ctx.Err()
		} else if ctx.Err() != nil {
			return f.cluster.interrupted(ctx, last)
		}
		if err == nil {
			err = fault.New(fault.Unreachable, "", "the server ended the watch")
		}
		if f.isConnected {
			f.giveUp = clock.Now() + f.Timeout
		}
		last = f.cluster.queries.Explain(err)
		if retries := f.awaitResume(ctx, err); ctx.Err() != nil {
			return f.cluster.interrupted(ctx, last)
		} else if !retries {
			return last
		}
		reason := fault.Of(err).Reason
		if f.hasEvents && (!f.hasCaughtUp || reason == fault.WrongHome || reason == fault.WatchInterrupted || f.hasNewSender()) {
			return errRestart
		}
	}
}

// awaitResume is awaitRetry for a watch. A reconnect or a new secret repeats all watches at once, which may exceed the
// team's rate. The cluster has then answered, so the time without a connection begins anew.
func (f *feed) awaitResume(ctx context.Context, err error) bool {
	if (f.hasEvents || f.isRestart) && fault.Of(err).Reason == fault.RateLimited {
		f.giveUp = clock.Now() + f.Timeout
		return clock.Sleep(ctx, min(retryBackoff.Pause(0), f.Timeout/2), nil)
	}
	return f.awaitRetry(ctx, f.cluster, err)
}

func (f *feed) hasNewSender() bool { return f.sender != "" && f.sender != f.cluster.ID() }

func (f *feed) attempt(ctx context.Context) (err error) {
	f.isConnected, f.repeats = false, f.known
	limited, cancel := context.WithTimeout(ctx, f.timeLeft())
	defer cancel()
	link, err := f.cluster.queries.Connect(limited)
	if err != nil {
		return err
	}
	request := wire.WatchRequest{Name: f.names.text, IsPrefix: f.names.isPrefix, FromIndex: f.index}
	var secretUse context.Context
	f.locked(func() { f.credential, secretUse = f.cluster.callSecret, f.cluster.callSecretUse })
	call, endCall := context.WithCancel(rpc.WithSecret(ctx, f.credential))
	defer endCall()
	stop := context.AfterFunc(secretUse, endCall)
	defer func() {
		if !stop() && err != errRestart {
			err = errRenewed
		}
	}()
	return rpc.Stream(call, link, "Watch", request, func(event *wire.Event) error {
		if event.CauseText != "" {
			event.Cause = wire.Cause(event.CauseText)
		}
		if f.hasNewSender() {
			return errRestart
		}
		if event.Kind == wire.CaughtUp && f.names.isPrefix {
			if err := f.cluster.readNews(ctx); err != nil {
				return err
			}
		}
		if f.isConnected, f.hasEvents, f.sender = true, true, f.cluster.ID(); f.advance(event) {
			select {
			case f.events <- event:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
}

// advance records the position from which a new call would resume. It returns false if the event was already delivered.
func (f *feed) advance(event *wire.Event) (isNew bool) {
	switch {
	case event.Kind == wire.CaughtUp:
		isNew = !f.hasCaughtUp
		f.hasCaughtUp, f.index, f.known, f.repeats = true, event.Index, math.MaxInt/2, 0
		return isNew
	case !f.hasCaughtUp:
	case event.Index != f.index:
		f.index, f.known, f.repeats = event.Index, 1, 0
	case f.repeats > 0:
		f.repeats--
		return false
	default:
		f.known++
	}
	return true
}
