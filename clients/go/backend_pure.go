//go:build !fencelock_native

package fencelock

import "github.com/fencelock/fencelock/clients/go/internal/pure"

// Native reports whether this build uses the C library, libfencelock, instead of the pure Go client.
const Native = false

var newBackend = pure.New
