// player ENDPOINTS: plays programs (../programs.py, ../stage.py) with the Go package.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

const ms = time.Millisecond

type step struct {
	Do, Name                         string
	Names                            []string
	Ms, Wait, Lease, Cancel, Cleanup time.Duration
	MaxHold                          time.Duration `json:"max_hold"`
	Form                             int
	Fast, Swallows, Listens, Throws  bool
	IsBlock                          bool `json:"is_block"`
	Body                             []step
	OnLost                           []step `json:"on_lost"`
	OnError                          []step `json:"on_error"`
}

type fields map[string]any

type play struct {
	prefix    string
	client    *fencelock.Client
	elections sync.Map
	isAborted atomic.Bool
}

var (
	errOwn     = errors.New("own")
	lastNumber atomic.Int64
)

// seconds reads the clock that the stage reads.
func seconds() float64 {
	const monotonic = 1
	var now syscall.Timespec
	_, _, _ = syscall.Syscall(syscall.SYS_CLOCK_GETTIME, monotonic, uintptr(unsafe.Pointer(&now)), 0)
	return float64(now.Nano()) / 1e9
}

func nameOf(err error) string {
	var failure *fencelock.Failure
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, errOwn):
		return "Own"
	case errors.As(err, new(*fencelock.LockLost)):
		return "LockLost"
	case errors.As(err, new(*fencelock.LockTimeout)):
		return "LockTimeout"
	case errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded):
		return "Cancelled"
	case errors.As(err, new(*fencelock.Unavailable)):
		return "Unavailable"
	case errors.As(err, &failure) && failure.Reason == "CLOSED":
		return "Closed"
	case errors.As(err, &failure) && failure.Reason == "MODE_CONFLICT":
		return "ModeConflict"
	}
	return fmt.Sprintf("%T", err)
}

func (p *play) log(edge, key string, all fields) {
	line := fmt.Sprintf("%.6f\t%s\t%s\t%s", seconds(), p.prefix, edge, key)
	for name, value := range all {
		if flag, isFlag := value.(bool); isFlag {
			value = map[bool]int{true: 1}[flag]
		}
		line += fmt.Sprintf("\t%s=%v", name, value)
	}
	fmt.Println(line)
}

// span gives its body the key, and the fields of the end.
func (p *play) span(what string, first fields, body func(key string, last fields) error) error {
	key, last := fmt.Sprint(what, lastNumber.Add(1)), fields{}
	first["what"] = what
	p.log("begin", key, first)
	err := body(key, last)
	if last["result"] = nameOf(err); err != nil {
		last["message"] = fmt.Sprintf("%q", err)
	}
	p.log("end", key, last)
	return err
}

func (p *play) listen(what string, first fields, steps []step, begin func()) {
	_ = p.span(what, first, func(key string, _ fields) error {
		begin()
		return p.run(context.Background(), steps, []string{key}, nil)
	})
}

func (p *play) run(ctx context.Context, steps []step, inside []string, lock *fencelock.Lock) (err error) {
	for _, s := range steps {
		switch s.Do {
		case "sleep", "busy":
			time.Sleep(s.Ms * ms)
		case "work":
			err = checkRepeatedly(ctx, lock, s.Ms*ms)
		case "throw":
			err = errOwn
		case "abort":
			p.isAborted.Store(true)
		case "close":
			p.close(inside)
		case "resign", "leave":
			err = p.giveUp(s)
		case "force":
			err = p.force(lock)
		case "lead":
			p.startLead(s)
		case "elect":
			err = p.elect(s)
		case "lock":
			if err = p.lock(ctx, s, inside); s.Swallows {
				err = nil
			}
		default:
			panic("unknown step " + s.Do)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkRepeatedly(ctx context.Context, lock *fencelock.Lock, length time.Duration) error {
	for until := time.Now().Add(length); ctx.Err() == nil && lock.Check(0) == nil && time.Now().Before(until); {
		time.Sleep(25 * ms)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return lock.Check(0)
}

// close follows the manual, which says `go client.Close()` for work and listeners.
func (p *play) close(inside []string) {
	key := fmt.Sprint("close", lastNumber.Add(1))
	p.log("begin", key, fields{"what": "close"})
	closeClient := func() {
		p.client.Close()
		p.log("end", key, fields{"result": "ok"})
	}
	if inside == nil {
		closeClient()
	} else {
		go closeClient()
	}
}

func (p *play) giveUp(s step) error {
	found, _ := p.elections.Load(s.Name)
	election, _ := found.(*fencelock.Election)
	if election == nil {
		return nil
	}
	return p.span(s.Do, fields{"of": s.Name}, func(string, fields) error {
		if s.Do == "resign" {
			return election.Resign()
		}
		election.Close()
		return nil
	})
}

func (p *play) lock(ctx context.Context, s step, inside []string) error {
	var names []string
	for _, name := range s.Names {
		names = append(names, p.prefix+"/"+name)
	}
	options := []fencelock.LockOption{fencelock.Wait(s.Wait * ms), fencelock.MaxHold(s.MaxHold * ms)}
	if s.Fast {
		options = append(options, fencelock.Fast())
	} else if s.Lease != 0 {
		options = append(options, fencelock.Lease(s.Lease*ms))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Cancel >= 0 && s.Form%2 == 0 {
		time.AfterFunc(s.Cancel*ms, cancel)
	} else if s.Cancel >= 0 {
		ctx, cancel = context.WithTimeout(ctx, s.Cancel*ms)
		defer cancel()
	}
	terms := fields{"inside": strings.Join(inside, ","), "lease": int(s.Lease), "fast": s.Fast, "max_hold": int(s.MaxHold),
		"cancel": int(s.Cancel)}
	return p.span("lock", terms, func(key string, _ fields) error {
		body := func(ctx context.Context, lock *fencelock.Lock) error {
			return p.underLock(ctx, s, append([]string{key}, inside...), lock)
		}
		if s.IsBlock {
			return p.client.WithLockAll(ctx, fencelock.Set(names...), body, options...)
		}
		lock, err := p.client.AcquireAll(ctx, fencelock.Set(names...), options...)
		if err != nil {
			return err
		}
		err = body(ctx, lock)
		if released := lock.Release(); err == nil {
			return released
		}
		return err
	})
}

func (p *play) underLock(ctx context.Context, s step, inside []string, lock *fencelock.Lock) error {
	var isNotified atomic.Bool
	what, of, over := map[bool]string{true: "block", false: "hold"}[s.IsBlock], inside[0], make(chan struct{})
	defer close(over)
	if s.Listens {
		go func() {
			select {
			case <-lock.Lost():
				p.listen("on_lost", fields{"of": of}, s.OnLost, func() { isNotified.Store(true) })
			case <-over:
			}
		}()
	}
	return p.span(what, fields{"of": of, "token": lock.Token(), "is_valid": lock.Remaining() > 0}, func(_ string, last fields) error {
		err := p.run(ctx, s.Body, inside, lock)
		time.Sleep(s.Cleanup * ms)
		last["checked"] = fmt.Sprintf("%.6f", seconds())
		if last["is_valid_at_end"] = lock.Remaining() > 0; s.Listens && last["is_valid_at_end"] == false {
			_ = p.span("notice", fields{"of": of}, func(string, fields) error {
				for !isNotified.Load() && !p.isAborted.Load() {
					time.Sleep(20 * ms)
				}
				return nil
			})
		}
		return err
	})
}

func (p *play) force(lock *fencelock.Lock) error {
	return p.span("force", fields{"token": lock.Token()}, func(_ string, last fields) (err error) {
		last["released"], err = p.client.ForceRelease(context.Background(), lock.Name(), lock.Token(), "a test")
		return err
	})
}

func (p *play) startLead(s step) {
	begun := make(chan struct{})
	go func() {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		if s.Cancel >= 0 {
			time.AfterFunc(s.Cancel*ms, cancel)
		}
		_ = p.span("lead", fields{"cancel": int(s.Cancel), "max_hold": int(s.MaxHold)}, func(string, fields) error {
			close(begun)
			work := func(ctx context.Context, lock *fencelock.Lock) error { return p.term(ctx, s, lock) }
			return p.client.Lead(ctx, p.prefix+"/"+s.Name, work, fencelock.MaxHold(s.MaxHold*ms))
		})
	}()
	<-begun
}

func (p *play) term(ctx context.Context, s step, lock *fencelock.Lock) error {
	return p.span("term", fields{"token": lock.Token()}, func(_ string, last fields) error {
		select {
		case <-ctx.Done():
			last["stops"] = 1
			time.Sleep(s.Cleanup * ms)
		case <-time.After(s.Ms * ms):
			last["stops"] = 0
		}
		if s.Throws {
			return errOwn
		}
		return nil
	})
}

func (p *play) elect(s step) error {
	options := fencelock.ElectionOptions{
		MaxHold: s.MaxHold * ms,
		OnError: func(error) { p.listen("on_error", fields{"of": s.Name}, s.OnError, func() {}) },
	}
	return p.span("elect", fields{"of": s.Name, "max_hold": int(s.MaxHold)}, func(string, fields) error {
		election, err := p.client.NewElection(p.prefix+"/"+s.Name, options)
		p.elections.Store(s.Name, election)
		return err
	})
}

type clientOptions struct {
	TTL, Timeout time.Duration
}

func newPlay(prefix string, options *clientOptions) *play {
	client, err := fencelock.NewClient(fencelock.Options{Endpoints: os.Args[1], Name: prefix, TTL: options.TTL * ms, Timeout: options.Timeout * ms})
	if err != nil {
		panic(err)
	}
	return &play{prefix: prefix, client: client}
}

func main() {
	plays, input := map[string]*play{}, json.NewDecoder(os.Stdin)
	fmt.Println("ready")
	for input.More() {
		var message struct {
			ID, Actor string
			Client    *clientOptions
			Steps     []step
		}
		if err := input.Decode(&message); err != nil {
			panic(err)
		}
		if message.Client != nil {
			plays[message.ID] = newPlay(message.ID, message.Client)
			continue
		}
		go func(p *play) {
			_ = p.run(context.Background(), message.Steps, nil, nil)
			p.log("end", message.Actor, nil)
		}(plays[message.ID])
	}
}
