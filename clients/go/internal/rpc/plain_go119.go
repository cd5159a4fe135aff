//go:build !go1.24

package rpc

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
)

// usePlainText makes the link speak HTTP/2 without TLS. Before Go 1.24, net/http speaks HTTP/2 only through a
// *tls.Conn. It therefore gets a TLS connection to a pipe in this process, whose decrypted data is copied to and from
// the socket. That TLS never reaches the network, so there is nothing to verify.
func (l *Link) usePlainText() {
	l.transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		config, err := pipeConfig()
		if err != nil {
			return nil, err
		}
		socket, err := l.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		relay := func(to, from net.Conn) {
			_, _ = io.Copy(to, from)
			far.Close()
			socket.Close()
		}
		decrypted := tls.Server(far, config)
		go relay(socket, decrypted)
		go relay(decrypted, socket)
		pipe := &relayedPipe{Conn: near}
		encrypted := tls.Client(pipe, config)
		if err := encrypted.HandshakeContext(ctx); err != nil {
			near.Close()
			return nil, err
		}
		pipe.isOpen = true
		return encrypted, nil
	}
}

// relayedPipe is the near end of the pipe. Its writes return only when their data is in the socket, which
// [Outbox.Flush] relies on.
type relayedPipe struct {
	net.Conn
	isOpen bool // whether the handshake has ended. Until then, the relay answers before it reads again.
}

func (p *relayedPipe) Write(data []byte) (int, error) {
	n, err := p.Conn.Write(data)
	if err == nil && p.isOpen {
		// Even an empty write waits for a reader, and the relay reads again only after its write to the socket.
		_, err = p.Conn.Write(nil)
	}
	return n, err
}

func pipeConfig() (*tls.Config, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}},
		NextProtos: []string{"h2"}, SessionTicketsDisabled: true, InsecureSkipVerify: true}, err
}
