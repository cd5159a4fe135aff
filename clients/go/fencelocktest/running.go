package fencelocktest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

// running has the commands of `fencelock test-node`, for a node that already runs.
type running struct {
	client *fencelock.Client
	http   string
	holds  map[string]*fencelock.Lock
}

func connect(endpoints string) (*Node, error) {
	client, err := fencelock.NewClient(
		fencelock.Options{Endpoints: endpoints, Name: "test-node", TTL: time.Minute, Timeout: time.Minute})
	if err != nil {
		return nil, err
	}
	address := os.Getenv("FENCELOCK_TEST_HTTP")
	if address == "" {
		address = endpoints[:strings.LastIndex(endpoints, ":")+1] + "3364"
	}
	return &Node{Endpoints: endpoints, running: &running{client, address, map[string]*fencelock.Lock{}}}, nil
}

func (r *running) send(verb, name string) error {
	switch verb {
	case "hold":
		lock, err := r.client.Acquire(context.Background(), name, fencelock.Wait(0))
		if err == nil {
			r.holds[name] = lock
		}
		return err
	case "free":
		lock := r.holds[name]
		if lock == nil {
			return fmt.Errorf("the test node does not hold %s", name)
		}
		delete(r.holds, name)
		if err := lock.Release(); !errors.As(err, new(*fencelock.LockLost)) {
			return err
		}
		return nil
	}
	found, err := r.client.DescribeContext(context.Background(), name)
	if err != nil {
		return err
	} else if len(found.Holders) == 0 {
		return fmt.Errorf("nobody holds %s", name)
	}
	for _, holder := range found.Holders {
		if err := r.forceRelease(name, holder.Token); err != nil {
			return err
		}
	}
	return nil
}

func (r *running) forceRelease(name string, token uint64) error {
	body, _ := json.Marshal(map[string]any{"name": name, "token": token, "by": "test-node", "reason": "lost for a test"})
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := direct.Post("http://"+r.http+"/v1/AdminService/ForceRelease", "application/json", bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("cannot lose %s: no HTTP answer from %s; set FENCELOCK_TEST_HTTP to the node's HTTP port: %w",
			name, r.http, err)
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	found, err := r.client.DescribeContext(context.Background(), name)
	if err != nil {
		return err
	}
	for _, holder := range found.Holders {
		if holder.Token == token {
			return fmt.Errorf("cannot lose %s: %s", name, answer)
		}
	}
	return nil
}
