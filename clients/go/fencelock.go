package fencelock

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

// Options of a client. The zero value of each selects its default.
type Options struct {
	Endpoints string        // "HOST:PORT,HOST:PORT"; default: FENCELOCK_ENDPOINTS, else 127.0.0.1:3362
	Name      string        // shown to other clients and operators; default: HOST/PID
	TTL       time.Duration // locks are lost this long after the last heartbeat, e.g. when the process dies; default 10 s
	LockDelay time.Duration // after the session expires, nobody can acquire its locks for this time; at most 10 minutes
	Timeout   time.Duration // how long a call waits for an answer, in addition to the wait for a lock; default 5 s

	// TLS: paths of PEM files, and the name in the servers' certificates. Default: FENCELOCK_CA, FENCELOCK_CERT, ...
	CA, Cert, Key, ServerName string

	// The bearer token, or the path of a file with it. Default: FENCELOCK_CREDENTIAL, FENCELOCK_CREDENTIAL_FILE.
	Credential, CredentialFile string
}

// Endpoints joins a list for Options.Endpoints. NewClient refuses an empty list: it does not select the default.
func Endpoints(list ...string) string {
	if text := strings.Join(list, ","); text != "" {
		return text
	}
	return ","
}

// Client has one session with the cluster.
type Client struct {
	backend      backend.Client
	ttl          time.Duration
	closing      sync.Once
	stateChanged atomic.Pointer[chan struct{}]
	wasConnected atomic.Bool

	mutex     sync.RWMutex
	isClosing bool
}

// NewClient checks the options. The first lock opens the connection.
func NewClient(options Options) (*Client, error) {
	if options.TTL < 0 {
		return nil, negativeArgument("TTL")
	}
	if options.LockDelay > 0 && options.LockDelay < time.Millisecond {
		return nil, invalidArgument("LockDelay",
			fmt.Sprintf("LockDelay is only %v: multiply it by a unit such as time.Second", options.LockDelay))
	}
	client := &Client{ttl: options.TTL}
	client.noteState(backend.Idle)
	var err error
	if client.backend, err = newBackend(backend.Options(options), client.noteState); err != nil {
		return nil, publicError(err)
	}
	return client, nil
}

// Close reports the held locks as lost, which cancels their work, and then releases them. It ends all waits, watches and
// elections, and waits for the work of WithLock and Lead, then for the cluster, each for at most Options.Timeout.
// A lease stays held, and its work is not cancelled. A release that has begun is completed.
func (c *Client) Close() {
	if c.exists() {
		c.mutex.Lock()
		c.isClosing = true
		c.mutex.Unlock()
		c.closing.Do(c.backend.Close)
	}
}

// A client that NewClient did not return counts as closed.
func (c *Client) exists() bool { return c != nil && c.backend != nil }

// check says why a call cannot start.
func (c *Client) check(ctx context.Context) error {
	if err := checkContext(ctx); err != nil || c.exists() {
		return err
	}
	return publicError(fault.ErrClosed)
}

func checkContext(ctx context.Context) error {
	if ctx == nil {
		return nilArgument("ctx")
	}
	return ctx.Err()
}

// IdempotencyKey returns a key for services that cannot check tokens but ignore repeated requests: the same for every client
// that does this piece of work. Neither argument may be empty.
func IdempotencyKey(name, workItem string) string { return escapeKey(name) + "#" + escapeKey(workItem) }

func escapeKey(text string) string {
	var key strings.Builder
	for _, b := range []byte(strings.ReplaceAll(text, "\x00", "\x01")) { // keys are stored, so this must not change
		if b > ' ' && b <= '~' && b != '#' && b != '%' {
			key.WriteByte(b)
		} else {
			fmt.Fprintf(&key, "%%%02X", b)
		}
	}
	return key.String()
}
