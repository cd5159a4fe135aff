package rpc

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/settings"
)

func TestASilentEndpointMayBeAStalledServer(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	go func() {
		if conn, err := silent.Accept(); err == nil {
			giveUp()
			conn.Close()
		}
	}()
	c := NewChannel(ctx, &settings.Settings{}, NewResolver(ctx, time.Second), nil)
	if c.tryEndpoint(silent.Addr().String(), 0) != nil || !strings.Contains(c.failure.Message, "stalled") {
		t.Fatal(c.failure)
	}
}
