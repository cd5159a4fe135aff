package fencelock

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// Holder has a lock, or blocks it.
type Holder struct {
	Client    string // the client's name, as the client chose it
	Token     uint64
	HeldFor   time.Duration
	LeaseLeft time.Duration // until a lease or block ends, or the session without a heartbeat; 0: unknown
	Mode      string        // "exclusive", "shared" or "counted"
}

// Waiter waits for a lock.
type Waiter struct {
	Client     string
	WaitingFor time.Duration
	Mode       string
}

// Description is the state of a name.
type Description struct {
	Holders       []Holder
	Waiters       []Waiter // the first 100 of WaiterCount
	WaiterCount   int
	Limit         int           // permits of a counted lock
	LockDelayLeft time.Duration // nobody can acquire the name before
}

// NameInfo is a name in use.
type NameInfo struct {
	Name             string
	Mode             string
	Holders, Waiters int
	Client           string // of the oldest holder, else of the oldest blocker
	Token            uint64
	HeldFor          time.Duration
}

// Describe returns the holders and waiters of a name.
func (c *Client) Describe(name string) (*Description, error) {
	return c.DescribeContext(context.Background(), name)
}

// DescribeContext is Describe with a context.
func (c *Client) DescribeContext(ctx context.Context, name string) (*Description, error) {
	return c.describe(ctx, name, wire.Strict)
}

// DescribeFast returns the same for the fast tier.
func (c *Client) DescribeFast(name string) (*Description, error) {
	return c.DescribeFastContext(context.Background(), name)
}

// DescribeFastContext is DescribeFast with a context.
func (c *Client) DescribeFastContext(ctx context.Context, name string) (*Description, error) {
	return c.describe(ctx, name, wire.Fast)
}

func (c *Client) describe(ctx context.Context, name string, tier wire.Tier) (*Description, error) {
	found, err := c.inspect(ctx, name, tier)
	if err != nil {
		return nil, err
	}
	return &found.Description, nil
}

// Names returns all names in use that begin with prefix.
func (c *Client) Names(prefix string) ([]NameInfo, error) {
	return c.NamesContext(context.Background(), prefix)
}

// NamesContext is Names with a context.
func (c *Client) NamesContext(ctx context.Context, prefix string) ([]NameInfo, error) {
	return c.names(ctx, prefix, wire.Strict)
}

// FastNames returns the same for the fast tier.
func (c *Client) FastNames(prefix string) ([]NameInfo, error) {
	return c.FastNamesContext(context.Background(), prefix)
}

// FastNamesContext is FastNames with a context.
func (c *Client) FastNamesContext(ctx context.Context, prefix string) ([]NameInfo, error) {
	return c.names(ctx, prefix, wire.Fast)
}

func (c *Client) names(ctx context.Context, prefix string, tier wire.Tier) (names []NameInfo, _ error) {
	found, err := c.inspectNames(ctx, prefix, tier)
	for _, details := range found {
		names = append(names, details.NameInfo)
	}
	return names, err
}

// Hold is a current or past hold of a name.
type Hold struct {
	Client, Identity  string // Identity is empty without authentication
	Token             uint64
	Mode              string
	HeldFor, EndedAgo time.Duration
	Cause             string // why the hold ended; empty: the lock is still held
	By, Reason        string // if an operator ended it
	Value             string
}

// History is what the cluster's leader remembers of a name.
type History struct {
	Holds []Hold // current holds, then past ones, latest end first
	More  bool   // there are more than HistoryOptions.Max

	// The history is complete for this time: of all holds, and of lost ones.
	CompleteFor, LossesCompleteFor time.Duration
}

// HistoryOptions select a part of the history.
type HistoryOptions struct {
	Ago time.Duration // start with the holder at that time
	Max uint32        // at most 1,000; default 100
}

// History returns who held a name, and why each hold ended.
func (c *Client) History(ctx context.Context, name string, options HistoryOptions) (*History, error) {
	if options.Ago < 0 {
		return nil, negativeArgument("Ago")
	}
	if err := c.check(ctx); err != nil {
		return nil, err
	}
	found, err := c.backend.History(ctx, wire.HistoryRequest{Name: name, Ago: options.Ago, Max: options.Max})
	if err != nil {
		return nil, callError(err)
	}
	history := &History{More: found.More, CompleteFor: found.CompleteFor, LossesCompleteFor: found.LossesCompleteFor}
	for _, h := range found.Holds {
		history.Holds = append(history.Holds, Hold{Client: h.Client, Identity: h.Identity, Token: h.Token, Mode: h.Mode.String(),
			HeldFor: h.HeldFor, EndedAgo: h.EndedAgo, Cause: string(h.Cause), By: h.By, Reason: h.Reason, Value: h.Value})
	}
	return history, nil
}
