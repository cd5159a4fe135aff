package rpc

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/settings"
)

type endpoints []string

func (e endpoints) Endpoints() []string      { return e }
func (endpoints) ID() string                 { return "" }
func (endpoints) Meet([]string, uint64) bool { return true }
func (endpoints) Failed()                    {}

func TestASilentEndpointMayBeAStalledServer(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	c := NewChannel(ctx, &settings.Settings{}, NewResolver(ctx, time.Second), endpoints{silent.Addr().String()})
	if _, err := c.Connect(ctx); err == nil || !strings.Contains(c.Failure().Error(), "stalled") {
		t.Fatal(c.Failure())
	}
}
