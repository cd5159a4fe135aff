// The player for Go: see ../play.py.
package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

type grant struct {
	name  string
	token uint64
}

func (g grant) Name() string  { return g.name }
func (g grant) Token() uint64 { return g.token }

var (
	input     = bufio.NewScanner(os.Stdin)
	errThrown = errors.New("of the work")
	clients   = map[string]*fencelock.Client{}
	locks     = map[string]fencelock.Grant{}
	contexts  = map[string]context.Context{} // of the blocks, by the key of their lock
	modes     = map[string][]fencelock.LockOption{
		"shared": {fencelock.Shared()}, "counted": {fencelock.Permits(2)}, "fast": {fencelock.Fast()},
		"several": {fencelock.Permits(4), fencelock.Take(2)}, "lease": {fencelock.Lease(10 * time.Minute)},
	}
	store      string
	latestLoss error
)

func main() { serve(context.Background(), nil) }

func serve(ctx context.Context, tx handle) error {
	for input.Scan() && input.Text() != "return" {
		if input.Text() == "throw" {
			return errThrown
		} else if input.Text() == "rethrow" {
			return latestLoss
		} else if input.Text() == "rethrow\twrapped" {
			return fmt.Errorf("the application has failed: %w", latestLoss)
		}
		fields := strings.Split(input.Text(), "\t")
		fmt.Println(outcome(play(ctx, tx, fields[0], fields[1:])))
	}
	return nil
}

func outcome(answer string, err error) string {
	if errors.Is(err, fencelock.ErrLockLost) {
		latestLoss = err
		return "lost"
	}
	switch failure := err.(type) {
	case nil:
		return answer
	case *fencelock.InvalidArgument:
		return "invalid " + failure.Field
	case *fencelock.FenceError:
		latestRefusal = failure.Message
		return "fence " + failure.Reason
	}
	if err == errThrown {
		return "thrown"
	}
	if wrapped, ok := err.(opaque); ok {
		err = wrapped.cause
	}
	return fmt.Sprintf("error %q", err)
}

func digit(isTrue bool) string {
	if isTrue {
		return "1"
	}
	return "0"
}

func play(ctx context.Context, tx handle, command string, fields []string) (answer string, err error) {
	answer = "ok"
	if tx == nil {
		tx = current
	}
	switch command {
	case "open":
		driver, store, source = fields[0], fields[1], fmt.Sprintf(sources[fields[1]], fields[2], fields[3])
		err = reopen()
	case "lock":
		return acquire(ctx, fields[0], fields[1], fields[2])
	case "block":
		err = clients["a"].WithLock(ctx, fields[1], func(ctx context.Context, lock *fencelock.Lock) error {
			locks[fields[0]], contexts[fields[0]] = lock, ctx
			return notify(ctx)
		})
	case "check":
		need, _ := strconv.Atoi(append(fields, "")[1])
		err = locks[fields[0]].(*fencelock.Lock).Check(time.Duration(need) * time.Millisecond)
	case "grant":
		token, _ := strconv.ParseUint(fields[2], 10, 64)
		locks[fields[0]] = grant{fields[1], token}
	case "release":
		err = locks[fields[0]].(*fencelock.Lock).Release()
	case "token":
		answer = fmt.Sprint(locks[fields[0]].Token())
	case "await_loss":
		<-locks[fields[0]].(*fencelock.Lock).Lost()
	case "await_signal":
		derived, cancel := context.WithCancel(contexts[fields[0]])
		defer cancel()
		<-derived.Done()
	case "log":
		lock, ctx := locks[fields[0]].(*fencelock.Lock), cmp.Or(contexts[fields[0]], ctx)
		fmt.Fprintln(io.Discard, lock.Token(), lock.Name(), lock.Members(), lock.Remaining(), lock.Check(0), lock.Lost(), ctx,
			ctx.Err(), context.Cause(ctx), lock)
	case "is_valid":
		answer = digit(locks[fields[0]].(*fencelock.Lock).Remaining() > 0)
	case "last_refusal":
		answer = latestRefusal
	case "last_loss":
		answer = latestLoss.Error()
	case "last_commit":
		lost, _ := errors.AsType[*fencelock.LockLost](latestLoss)
		answer = string(lost.Commit())
	case "last_retry":
		answer = digit(fencelock.IsRetryable(latestLoss)) + digit(fencelock.IsRetryableAfterCommit(latestLoss))
	case "fenced":
		lock, options := fenceOf(fields[0], append(fields, "")[2])
		err = current.fenced(ctx, lock, work, append(options, fencelock.Resource(fields[1]))...)
	case "transaction":
		err = current.transact(ctx, work)
	case "claim":
		lock, options := fenceOf(fields[0], fields[1])
		err = claim(ctx, tx.own(), lock, options)
	case "sql":
		err = tx.execute(fields[0])
	case "read":
		return tx.read(fields[0])
	case "begin":
		err = tx.execute("BEGIN")
	case "commit":
		err = tx.commit()
	case "example":
		err = example(ctx, fields[0], clients[fields[1]])
	case "kit":
		answer, err = fencelock.Kit(fencelock.Store(store))
		answer = fmt.Sprintf("%x", sha256.Sum256([]byte(answer)))
	case "habits":
		err = habits(ctx, locks[fields[0]])
	default:
		err = errors.New("unknown command " + command)
	}
	return answer, err
}

var driver, latestRefusal string

func acquire(ctx context.Context, key, name, mode string) (token string, err error) {
	if clients[key] == nil {
		options := fencelock.Options{TTL: 10 * time.Minute, Timeout: time.Minute}
		if mode == "lease" {
			options.TTL = time.Second
		}
		if clients[key], err = fencelock.NewClient(options); err != nil {
			return "", err
		}
	}
	members := fencelock.Set(name)
	if mode == "set" {
		members = []fencelock.Member{{Name: name + "/written"}, {Name: name + "/read", Mode: "shared"}}
	}
	if locks[key], err = clients[key].AcquireAll(ctx, members, modes[mode]...); err != nil {
		return "", err
	}
	return fmt.Sprint(locks[key].Token()), nil
}

func fenceOf(list, wait string) (_ fencelock.Grant, options []fencelock.FenceOption) {
	keys := strings.Split(list, ",")
	for _, key := range keys[1:] {
		options = append(options, fencelock.AlsoUnder(locks[key]))
	}
	if limit, err := time.ParseDuration(wait + "ms"); err == nil {
		options = append(options, fencelock.ClaimWait(limit))
	} else if wait == "forever" {
		options = append(options, fencelock.ClaimWait(fencelock.Forever))
	}
	return locks[keys[0]], options
}

func work(ctx context.Context, tx handle) error {
	fmt.Println("working")
	return serve(ctx, tx)
}

// payInSteps lets the test act before, inside and after the transaction, which a loss does not cancel here, as in
// the other languages. interruptedTransaction has that case.
func payInSteps(ctx context.Context, lock *fencelock.Lock) error {
	locks["held"] = lock
	if err := notify(ctx); err != nil {
		return err
	}
	if err := current.fenced(context.WithoutCancel(ctx), lock, debit); err != nil {
		return err
	}
	return notify(ctx)
}

func debit(ctx context.Context, tx handle) error {
	if count, err := tx.read("SELECT count(*) FROM payment WHERE amount = 10"); err != nil || count != "0" {
		return err
	}
	if err := tx.execute("INSERT INTO payment VALUES (10)"); err != nil {
		return err
	}
	return work(ctx, tx)
}

// notify plays commands inside a block. The loss does not cancel them, so that a transaction can outlast its lock.
func notify(ctx context.Context) error { return work(context.WithoutCancel(ctx), nil) }

func pay(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "UPDATE invoice SET paid = true; INSERT INTO payment VALUES (1)")
	return err
}

func example(ctx context.Context, number string, client *fencelock.Client) (err error) {
	switch number {
	case "0":
		pay := payInSteps
		// EXAMPLE 0
	case "1":
		db := current.(sqlDatabase).db
		// EXAMPLE 1
	}
	return err
}
