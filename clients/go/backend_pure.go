//go:build !fencelock_native

package fencelock

import "github.com/fencelock/fencelock/clients/go/internal/pure"

// Native says whether this build uses libfencelock instead of the client in pure Go.
const Native = false

var newBackend = pure.New
