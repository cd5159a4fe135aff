package pure

// This file decides which secret a client sends to a cluster while its credential file changes. The client keeps its
// old secret until the cluster has accepted the new one for the same identity, and replaces only a refused secret
// without such a trial. src/client/link/rotation.h explains the rules.

import (
	"context"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/rpc"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

const (
	credentialPoll = 2500 * time.Millisecond
	// The pause after a refused trial doubles between these limits, because each refusal is a line in the audit log.
	trialPauseMin, trialPauseMax = 5 * time.Second, 5 * time.Minute
)

// rotation has the secrets that the client sends to one cluster.
type rotation struct {
	// The two secrets differ only after a refusal: an expired secret can keep a session, but make no calls.
	sessionSecret, callSecret string
	// callSecretUse ends when callSecret is replaced, so that watches can continue with the new one.
	callSecretUse    context.Context
	endCallSecretUse func()

	tried      string // the secret of the latest regular trial
	trialPause time.Duration
	retryAt    clock.Time // retryAt is clock.Never while that trial is running.
}

// setCallSecret needs the mutex, as do setSecrets and rotate.
func (k *cluster) setCallSecret(secret string) {
	if k.callSecretUse != nil {
		if secret == k.callSecret {
			return
		}
		k.endCallSecretUse()
	}
	k.callSecret = secret
	k.callSecretUse, k.endCallSecretUse = context.WithCancel(context.Background())
}

func (k *cluster) setSecrets(secret string) {
	k.sessionSecret = secret
	k.setCallSecret(secret)
}

// replaceRefused takes the file's secret if the refused one is still in use. It reports whether another attempt would
// send a different secret. used points to one of the cluster's two secrets.
func (k *cluster) replaceRefused(ctx context.Context, used *string, refused string) (isReplaced bool) {
	if k.locked(func() { isReplaced = *used != refused }); isReplaced {
		return true
	}
	secret := k.Credential.Renew(ctx)
	k.locked(func() {
		if *used == refused {
			k.setCallSecret(secret)
			*used = secret
		}
		isReplaced = *used != refused
	})
	return isReplaced
}

func (c *client) followCredential() {
	for clock.Sleep(c.connections, credentialPoll, nil) {
		c.Credential.Poll(c.connections)
		c.locked(func() {
			for _, k := range c.clusters {
				k.rotate(c.Credential.Current())
			}
		})
	}
}

// rotate starts a trial of the file's secret if one is due.
func (k *cluster) rotate(secret string) {
	if k.isClosed {
		return
	} else if secret == k.sessionSecret {
		k.step(func() { k.adopt(secret) }) // The stream or the calls may still have an earlier one.
		return
	}
	link := k.trialLink()
	if link == nil || k.retryAt == clock.Never || secret == k.tried && clock.Now() < k.retryAt {
		return
	}
	if secret != k.tried {
		k.trialPause = 0
	}
	k.tried, k.retryAt = secret, clock.Never
	go func() {
		isAccepted, err := k.accepts(k.connections, link, secret)
		k.lockedStep(func() {
			// An unanswered call says nothing about the secret, so the next poll repeats the trial.
			if k.retryAt = clock.Now(); !fault.Has(err, fault.NoLeader, fault.Unreachable, fault.Timeout, fault.Closed) {
				k.trialPause = min(max(2*k.trialPause, trialPauseMin), trialPauseMax)
				k.retryAt += k.trialPause
			}
			if isAccepted {
				k.adopt(secret)
			}
		})
	}()
}

// trialLink returns nil if this is no time for a trial. A client that is not connected does not use its old secret, so
// it does not connect for one.
func (k *cluster) trialLink() *rpc.Link {
	if !k.session.IsLive() {
		return k.queries.Current()
	} else if !k.session.IsSteady() {
		return nil
	}
	return k.current.link
}

// adopt begins to use an accepted secret, within a step of the session. If the file has changed again, it does nothing,
// because a refusal may have given the client a newer secret.
func (k *cluster) adopt(secret string) {
	if secret != k.Credential.Current() {
		return
	}
	if k.setSecrets(secret); k.session.IsSteady() && k.current.secret != secret {
		k.session.ReplaceStream()
	}
}

// accepts reports whether the gateway knows the secret, and whether it has the client's present identity. It also
// returns the error of its last call.
func (k *cluster) accepts(ctx context.Context, link *rpc.Link, secret string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*k.Timeout)
	defer cancel()
	// A KeepAlive alone would accept an expired secret. A gateway checks the secret before the team's limit on queries.
	caller, err := rpc.Call[wire.Features](rpc.WithSecret(ctx, secret), link, "GetFeatures", wire.Empty{})
	if err != nil && !fault.Has(err, fault.Limited) {
		return false, err
	}
	var keepAlive wire.KeepAliveRequest
	var old string
	if k.locked(func() { keepAlive.SessionID, old = k.session.ID(), k.sessionSecret }); keepAlive.SessionID != "" {
		_, err = rpc.Call[wire.Empty](rpc.WithSecret(ctx, secret), link, "KeepAlive", keepAlive)
		return err == nil, err
	}
	if err != nil || caller.Identity == "" { // A gateway of 0.13.0 names none, so the old secret stays until it is refused.
		return false, err
	}
	former, err := rpc.Call[wire.Features](rpc.WithSecret(ctx, old), link, "GetFeatures", wire.Empty{})
	if fault.Has(err, fault.Credential) {
		var hasSession bool
		k.locked(func() { hasSession = k.session.IsLive() })
		return !hasSession, err
	}
	return err == nil && former.Identity == caller.Identity, err
}
