// These tests cover the parts of the client's contract that depend on Go's runtime.
package apitest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/fencelock/fencelock/clients/go/fencelocktest"
)

func TestACancelJustAfterTheGrantLeavesNoLock(t *testing.T) {
	client, other := connect(t, fencelock.Options{}), connect(t, fencelock.Options{})
	for name, options := range map[string][]fencelock.LockOption{"late/plain": nil, "late/lease": {fencelock.Lease(time.Hour)}} {
		options = append(options, fencelock.Wait(time.Minute))
		if _, err := client.Acquire(endsAtGrant{context.Background(), other, name}, name, options...); err != context.Canceled {
			t.Fatal(name, err)
		}
		acquire(t, other, name, fencelock.Wait(time.Minute))
	}
}

func TestADroppedClientKeepsItsLock(t *testing.T) {
	client, err := fencelock.NewClient(fencelock.Options{Endpoints: node.Endpoints, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	acquire(t, client, t.Name())
	runtime.GC()
	runtime.GC()
	_, err = connect(t, fencelock.Options{}).Acquire(context.Background(), t.Name(), fencelock.Wait(100*time.Millisecond))
	if _, ok := err.(*fencelock.LockTimeout); !ok {
		t.Fatal(err)
	}
}

func TestAProcessNeedsNoTemporaryDirectoryAndCanExitWithAnOpenClient(t *testing.T) {
	if os.Getenv("IN_CHILD") != "" {
		client := connect(t, fencelock.Options{})
		acquire(t, client, t.Name())
		go client.Acquire(context.Background(), t.Name())
		waitForWaiter(t, client, t.Name())
		fmt.Print("locked")
		os.Exit(0)
	}
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	t.Setenv("FENCELOCK_TEST_NODE", node.Endpoints)
	if output := runInChild(t); output != "locked" {
		t.Fatal(output)
	}
}

func TestAReleaseSurvivesAnImmediateExit(t *testing.T) {
	if os.Getenv("IN_CHILD") != "" {
		runtime.GOMAXPROCS(1) // so that no other goroutine sends the release by chance
		client, err := fencelock.NewClient(
			fencelock.Options{Endpoints: node.Endpoints, TTL: 10 * time.Minute, Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Print(acquire(t, client, t.Name()).Release())
		os.Exit(0)
	}
	t.Setenv("FENCELOCK_TEST_NODE", node.Endpoints)
	if output := runInChild(t); output != "<nil>" {
		t.Fatal(output)
	}
	acquire(t, connect(t, fencelock.Options{}), t.Name(), fencelock.Wait(time.Minute))
}

func TestTheHelperOfARunningNodeFreesAHoldThatItHasLost(t *testing.T) {
	t.Setenv("FENCELOCK_TEST_NODE", node.Endpoints)
	// The test never uses this address. It is set because the default HTTP port may belong to another node.
	t.Setenv("FENCELOCK_TEST_HTTP", node.Endpoints)
	helper := fencelocktest.New(t)
	for i, step := range []func(string) error{helper.Hold, node.Lose, helper.Free} {
		if err := step(t.Name()); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

func TestAPrintedOrSerializedClientShowsNoCredential(t *testing.T) {
	const secret = "a-credential-that-no-log-may-show"
	client := connect(t, fencelock.Options{Credential: secret})
	serialized, _ := json.Marshal(client)
	texts := []string{string(serialized)}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		texts = append(texts, fmt.Sprintf(verb, client))
	}
	for _, text := range texts {
		if strings.Contains(text, secret) {
			t.Error(text)
		}
	}
}
