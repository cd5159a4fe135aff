// Package watching has a health check, and a lock with spans. docs/guide/watching.md explains both.
package watching

import (
	"context"
	"log"
	"net/http"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

var tracer = otel.Tracer("shop")

// fencelockHealth answers with 503 unless the client can reach a cluster that has a quorum.
// Never use it as a liveness or startup probe, because a restart cannot repair the cluster.
func fencelockHealth(client *fencelock.Client) http.HandlerFunc {
	return func(response http.ResponseWriter, request *http.Request) {
		if _, err := client.Describe(request.Context(), "health"); err != nil {
			log.Print("cannot use Fencelock: ", err)
			http.Error(response, "DOWN", http.StatusServiceUnavailable)
		}
	}
}

// withTracedLock runs work under the lock, and records the spans "lock wait" and "lock work".
func withTracedLock(ctx context.Context, client *fencelock.Client, name string,
	work func(context.Context, *fencelock.Lock) error, options ...fencelock.LockOption) error {
	named := trace.WithAttributes(attribute.String("lock.name", name))
	_, span := tracer.Start(ctx, "lock wait", named)
	defer func() { span.End() }()
	err := client.WithLock(ctx, name, func(ctx context.Context, lock *fencelock.Lock) error {
		span.End()
		ctx, span = tracer.Start(ctx, "lock work", named)
		span.SetAttributes(attribute.Int64("lock.token", int64(lock.Token())))
		return work(ctx, lock)
	}, options...)
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	return err
}
