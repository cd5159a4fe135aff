//go:build fencelock_native

// Package native is the back end that uses libfencelock through cgo. Only the module that `make clients` builds
// includes that library and its headers.
package native

/*
#cgo LDFLAGS: ${SRCDIR}/libfencelock.a
#include <stdlib.h>
#include "callbacks.h"

static void new_client(const char *endpoints, struct fl_client_options options, struct fl_client_tls tls,
                       struct fl_client **client, struct fl_error_info *error)
{
	if (tls.ca != NULL || tls.cert != NULL || tls.key != NULL || tls.server_name != NULL)
		options.tls = &tls;
	(void)!fl_client_new(endpoints, &options, client, error);
}
*/
import "C"

import (
	"sync"

	"github.com/fencelock/fencelock/clients/go/internal/backend"
	"github.com/fencelock/fencelock/clients/go/internal/eager"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
)

type client struct {
	// mutex is read-locked during each use of handle, so that Close cannot free it meanwhile. Only an eager call holds
	// it while waiting for the network.
	mutex   sync.RWMutex
	handle  *C.struct_fl_client
	life    *call // a call that lasts until the client is closed
	onState func(backend.State)
	fast    eager.Calls
	cancels chan struct{} // a semaphore that limits the concurrent calls of fl_cancel
}

var states = map[C.int]backend.State{C.FL_CLIENT_IDLE: backend.Idle, C.FL_CLIENT_CONNECTED: backend.Connected,
	C.FL_CLIENT_DISCONNECTED: backend.Disconnected, C.FL_CLIENT_CLOSED: backend.Closed}

// New creates a libfencelock client, which starts its threads. onState must not block.
func New(o backend.Options, onState func(backend.State)) (backend.Client, error) {
	var m memory
	defer m.free()
	c := &client{onState: onState, cancels: make(chan struct{}, cancelsMax)}
	c.life = c.newCall(nil)
	var info errorInfo
	C.new_client(m.option(o.Endpoints), C.struct_fl_client_options{
		name:            m.option(o.Name),
		ttl_ms:          milliseconds(o.TTL),
		lock_delay_ms:   milliseconds(o.LockDelay),
		timeout_ms:      milliseconds(o.Timeout),
		credential:      m.option(o.Credential),
		credential_file: m.option(o.CredentialFile),
		on_state:        callback(C.fencelockState),
		ctx:             c.life.key,
	}, C.struct_fl_client_tls{
		ca: m.option(o.CA), cert: m.option(o.Cert), key: m.option(o.Key), server_name: m.option(o.ServerName),
	}, &c.handle, &info)
	if err := newError(&info); err != nil {
		c.life.free()
		return nil, err
	}
	return c, nil
}

func (c *client) Close() {
	if C.fl_client_close_async(c.handle, onDone, c.life.key) == C.FL_OK {
		<-c.life.done
	} else {
		C.fl_client_close(c.handle) // the asynchronous close has failed for lack of memory
	}
	c.mutex.Lock()
	handle := c.handle
	c.handle = nil
	c.mutex.Unlock()
	C.fl_client_free(handle)
	c.life.free()
}

func (c *client) State() (state backend.State, err error) {
	state, err = backend.Closed, fault.ErrClosed
	c.withHandle(func() {
		var info errorInfo
		state = states[C.int(C.fl_client_state(c.handle, &info))]
		err = newError(&info)
	})
	return state, err
}

// withHandle calls use while the native handle cannot be freed. After Close, it does nothing.
func (c *client) withHandle(use func()) {
	c.mutex.RLock()
	defer c.mutex.RUnlock()
	if c.handle != nil {
		use()
	}
}
