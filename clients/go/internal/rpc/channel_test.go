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
	c := NewChannel(ctx, &settings.Settings{}, NewResolver(ctx, time.Second), nil)
	go func() {
		if conn, err := silent.Accept(); err == nil {
			c.Skip()
			<-ctx.Done()
			conn.Close()
		}
	}()
	if c.tryEndpoint(silent.Addr().String(), 0); c.isConnected() || !strings.Contains(c.Failure().Error(), "stalled") {
		t.Fatal(c.Failure())
	}
}
