//go:build !unix

package rpc

import "net"

// Windows has no write that returns early, so a full socket is treated like a full window.
const seesFullSockets = false

func writeWithoutWaiting(*net.TCPConn, []byte) int { return 0 }
