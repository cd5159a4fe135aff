package fencelock

import (
	"context"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// ForceRelease takes a strict lock from its holder or blocker, whose token [Client.Describe] shows. It returns false
// and no error if that token neither holds nor blocks the name. The caller needs the access right "force".
//
// The former holder may still be writing, and only a fence stops it. The holder is notified with the reason, unless it
// has a lease. The request is sent once, so after *Unavailable or the end of ctx, the lock may or may not be released.
func (c *Client) ForceRelease(ctx context.Context, name string, token uint64, reason string) (bool, error) {
	if err := c.check(ctx); err != nil {
		return false, err
	}
	request := wire.ForceRelease{Name: name, Token: token, Reason: reason}
	if err := backend.CheckForceRelease(request); err != nil {
		return false, publicError(err)
	}
	err := c.backend.ForceRelease(ctx, request)
	if fault.Has(err, fault.Stale) {
		return false, nil
	}
	return err == nil, callError(err)
}
