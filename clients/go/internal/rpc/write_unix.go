//go:build unix

package rpc

import (
	"net"
	"syscall"
)

const seesFullSockets = true

// writeWithoutWaiting returns the number of bytes that the socket has taken at once. It leaves errors to the next write.
func writeWithoutWaiting(conn *net.TCPConn, data []byte) (taken int) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Write(func(fd uintptr) bool {
			if n, err := syscall.Write(int(fd), data); err == nil {
				taken = n
			}
			return true
		})
	}
	return taken
}
