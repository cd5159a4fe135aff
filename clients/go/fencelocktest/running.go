package fencelocktest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
)

// running implements the commands of `fencelock test-node` for a node that is already running.
type running struct {
	client *fencelock.Client
	http   string
	holds  map[string]*fencelock.Lock
	ledger *ledger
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
	return &Node{Endpoints: endpoints, running: &running{client, address, map[string]*fencelock.Lock{}, openLedger(client)}}, nil
}

func (r *running) send(verb, name string) error {
	switch verb {
	case "reset":
		return r.reset()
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
	tokens, err := r.tokens(name)
	if err == nil && len(tokens) == 0 {
		return fmt.Errorf("nobody holds %s", name)
	}
	for token := range tokens {
		if err := r.forceRelease(name, token); err != nil {
			return err
		}
	}
	return err
}

func (r *running) reset() error {
	for name := range r.holds {
		if err := r.send("free", name); err != nil {
			return err
		}
	}
	for name, taken := range r.ledger.takeOwn() {
		current, err := r.tokens(name)
		for _, token := range taken {
			if err == nil && current[token] {
				err = r.forceRelease(name, token)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *running) close() {
	r.ledger.close()
	if err := r.reset(); err != nil {
		log.Printf("fencelock: cannot release this test's locks, so the next test may inherit them: %v", err)
	}
	r.client.Close()
}

// tokens returns the tokens of the name's holders, minimum holds and lock delays.
func (r *running) tokens(name string) (map[uint64]bool, error) {
	found, err := r.client.Describe(context.Background(), name)
	if err != nil {
		return nil, err
	}
	tokens := map[uint64]bool{}
	for _, each := range append(found.Holders, found.Blockers...) {
		if each.Kind != "reserved" {
			tokens[each.Token] = true
		}
	}
	return tokens, nil
}

func (r *running) forceRelease(name string, token uint64) error {
	body, _ := json.Marshal(map[string]any{"name": name, "token": token, "by": "test-node", "reason": "lost for a test"})
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := direct.Post("http://"+r.http+"/v1/AdminService/ForceRelease", "application/json", bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("cannot simulate the loss of %s: no HTTP answer from %s; set FENCELOCK_TEST_HTTP to the node's "+
			"HTTP port: %w",
			name, r.http, err)
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	tokens, err := r.tokens(name)
	if tokens[token] {
		return fmt.Errorf("cannot simulate the loss of %s: %s", name, answer)
	}
	return err
}
