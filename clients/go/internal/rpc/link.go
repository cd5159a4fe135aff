package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/settings"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

const (
	probeInterval = 10 * time.Second // while calls are open

	// A call without a first answer causes a probe after this many round trips. The probe gets twice that time.
	patienceRoundTrips = 4
	patienceMin        = 250 * time.Millisecond
	patienceMax        = time.Second

	// The cluster keeps the place of a waiting lease for 10 s without a call. In that time, the client must notice a silent
	// gateway, and perhaps a second one, and repeat the call at a third.
	waitProbeInterval = 2 * time.Second

	roundTripsToOpen = 4 // TCP, two of TLS, the probe
)

// With this prefix, a gateway sends no headers without the cluster's ID. With "keeps-places", it takes the reset of a
// waiting lease's call for the work of a proxy.
const userAgent = "libfencelock/go keeps-places"

// Link is the connection to one address. net/http opens more if a proxy limits the calls of a connection.
type Link struct {
	channel           *Channel
	endpoint, address string
	scheme            string
	transport         *http.Transport
	ctx               context.Context
	cancel            func()
	turn              int  // of its attempt
	hasWon            bool // needs the mutex of the channel

	connections       atomic.Int32
	calls, reads      atomic.Int32
	acquires          atomic.Int32 // those of the calls that may wait in a queue
	unrepeatable      atomic.Int32 // those that are sent only once
	roundTrip         atomic.Int64 // of the last probe, as a time.Duration
	isLeft, isProbing atomic.Bool
	isSilent          atomic.Bool // its probe is overdue
	isAccepted        atomic.Bool // by TCP
	speaksTLS         atomic.Bool
	latestTLS         atomic.Pointer[tls.Conn]
}

func (c *Channel) newLink(turn int, endpoint, address string) *Link {
	l := &Link{channel: c, turn: turn, endpoint: endpoint, address: address, scheme: "https"}
	l.ctx, l.cancel = context.WithCancel(c.ctx)
	l.transport = &http.Transport{ForceAttemptHTTP2: true, DisableCompression: true, DialTLSContext: l.dialTLS}
	if c.settings.TLS == nil {
		l.usePlainText()
	}
	return l
}

func (l *Link) open() (serves bool, err error) {
	ctx, cancel := context.WithTimeout(l.ctx, roundTripsToOpen*l.channel.stallMax())
	defer cancel()
	if serves, err = l.checkHealth(ctx); err != nil {
		return false, l.explain(l.preferAlert(err))
	}
	return serves, nil
}

func (l *Link) keepProbing() {
	for idle := time.Duration(0); clock.Sleep(l.ctx, waitProbeInterval, nil); {
		if idle += waitProbeInterval; idle >= probeInterval || l.acquires.Load() != 0 {
			idle = 0
			l.closeIfSilent(patienceMax)
		}
	}
}

// crypto/tls does not export the type.
func isAlert(err error) bool { return err != nil && strings.Contains(err.Error(), "remote error: tls") }

// preferAlert is for a link that has failed to open. TLS 1.3 rejects a certificate after the client's handshake, and
// net/http drops an alert that precedes its first request. The connection repeats that error at each read.
func (l *Link) preferAlert(err error) error {
	if conn := l.latestTLS.Load(); conn != nil {
		_ = conn.SetReadDeadline(time.Now())
		if _, last := conn.Read(make([]byte, 1)); isAlert(last) {
			return last
		}
	}
	return err
}

func (l *Link) explain(err error) error {
	switch {
	case len(l.transport.TLSNextProto) == 0 && strings.Contains(os.Getenv("GODEBUG"), "http2client=0"):
		return errors.New("the client needs HTTP/2: remove http2client=0 from GODEBUG")
	case l.channel.settings.TLS == nil && l.speaksTLS.Load():
		return fault.New(fault.TLS, "", "the server requires TLS: set the CA that signed its certificate")
	case isAlert(err):
		return fault.New(fault.TLS, "", "the server refused TLS: check the client's certificate (%v)", err)
	case errors.Is(err, context.DeadlineExceeded):
		return errSilent
	}
	return err
}

func (l *Link) isUsable() bool { return l != nil && !l.isLeft.Load() && l.ctx.Err() == nil }

func (l *Link) answers() bool { return l.isUsable() && !l.isSilent.Load() }

// Close ends its calls.
func (l *Link) Close() { l.cancel() }

// Leave sends later calls to the next endpoint. Open calls continue.
func (l *Link) Leave() {
	l.isLeft.Store(true)
	l.addCalls(0)
}

func (l *Link) addCalls(n int32) {
	if l.calls.Add(n) == 0 && l.isLeft.Load() {
		l.Close()
	}
}

// Probe accepts any answer. It is a call, because a proxy answers a ping itself, also while its server is frozen.
func (l *Link) Probe(ctx context.Context) error {
	_, err := l.checkHealth(ctx)
	return err
}

// Only a clear "no" counts: a proxy may refuse health checks, and still pass calls.
func (l *Link) checkHealth(ctx context.Context) (serves bool, err error) {
	sent := time.Now()
	response, err := l.post(ctx, "/grpc.health.v1.Health/Check", http.Header{}, bytes.NewReader(frame(nil, wire.Empty{})))
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	l.roundTrip.Store(int64(time.Since(sent)))
	if response.StatusCode != http.StatusOK {
		return response.StatusCode < http.StatusInternalServerError, nil
	}
	var health wire.HealthCheckResponse
	if data, err := readMessage(response.Body); err == nil {
		_ = wire.Unmarshal(data, &health)
	}
	_, _ = io.Copy(io.Discard, response.Body) // spares the reset of the stream
	status := response.Header.Get("Grpc-Status") + response.Trailer.Get("Grpc-Status")
	return health.Status != wire.NotServing && status != statusUnavailable, nil
}

func mayWait(request any) bool {
	acquire, isAcquire := request.(*wire.AcquireRequest)
	return isAcquire && acquire.Wait != 0
}

func isSentOnce(request any) bool {
	_, isForced := request.(wire.ForceRelease)
	return isForced || mayWait(request) && request.(*wire.AcquireRequest).NewestOnly
}

// patienceFor is short only with one endpoint. Among several, a server that only hangs would still run the first attempt,
// perhaps after another server has finished the second.
func (l *Link) patienceFor(request any) time.Duration {
	_, isSession := request.(*Outbox) // it has its own rules for silence
	if isSession || isSentOnce(request) || len(l.channel.cluster.Endpoints()) > 1 {
		return patienceMax
	}
	return clock.Min(clock.Max(patienceRoundTrips*time.Duration(l.roundTrip.Load()), patienceMin), patienceMax)
}

// closeIfSilent tries another link if the probe has no answer after twice `patience`. A short patience does not
// close the link any sooner unless the other one answers, because the path may just have become slow.
func (l *Link) closeIfSilent(patience time.Duration) {
	if l.calls.Load() == 0 || l.isProbing.Swap(true) {
		return
	}
	defer l.isProbing.Store(false)
	defer l.channel.endSilence(l)
	reads, result := l.reads.Load(), make(chan error)
	ctx, endProbe := context.WithTimeout(l.ctx, patienceMax-patience+l.channel.stallMax())
	defer endProbe()
	go func() {
		err := l.Probe(ctx)
		endProbe()
		result <- err
	}()
	for timeout := 2 * patience; clock.Sleep(ctx, timeout, nil); timeout = l.channel.race.firstGap() {
		if l.reads.Load() != reads || l.anotherAnswers(ctx) {
			endProbe()
		}
	}
	if <-result != nil && l.reads.Load() == reads {
		l.Close()
	}
}

// The probe shows that the other link answers now, and not only before our process became slow.
func (l *Link) anotherAnswers(ctx context.Context) bool {
	l.isSilent.Store(true)
	other, err := l.channel.Connect(ctx)
	return err == nil && other.Probe(ctx) == nil
}

func (l *Link) post(ctx context.Context, path string, header http.Header, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, path, body)
	if err != nil {
		return nil, err
	}
	header.Set("Content-Type", "application/grpc")
	header.Set("Te", "trailers")
	header.Set("User-Agent", userAgent)
	request.URL.Scheme, request.URL.Host, request.Header = l.scheme, l.endpoint, header
	return l.transport.RoundTrip(request)
}

func (l *Link) dial(context.Context, string, string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(l.ctx, "tcp", l.address)
	if err != nil {
		return nil, err
	}
	l.isAccepted.Store(true)
	l.connections.Add(1)
	ctx, cancel := context.WithCancel(l.ctx)
	go func() {
		<-ctx.Done()
		l.removeConnection()
		conn.Close()
	}()
	return &connection{Conn: conn, link: l, cancel: cancel}, nil
}

// A link ends with its last connection. Otherwise net/http would dial once for each later call, outside the race.
func (l *Link) removeConnection() {
	l.channel.locked(func() {
		if l.connections.Add(-1) == 0 && l.hasWon {
			l.Leave()
		}
	})
}

func (l *Link) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(l.endpoint)
	config := l.channel.settings.TLS.Reload(ctx).ConfigFor(host)
	plain, err := l.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(plain, config)
	switch err = conn.Handshake(); {
	case err == nil && conn.ConnectionState().NegotiatedProtocol == "h2":
		l.latestTLS.Store(conn)
		return conn, nil
	case err == nil:
		err = fault.New(fault.TLS, "", "the server does not offer HTTP/2: is this a gRPC port?")
	case errors.As(err, new(tls.RecordHeaderError)):
		err = fault.New(fault.TLS, "", "the server does not use TLS: check the port, or unset the CA")
	case strings.Contains(err.Error(), "remote error: tls: handshake failure"):
		err = fault.New(fault.TLS, "", "the server refused the TLS handshake: check the client's certificate and the "+
			"server's key; %s", settings.NoEd448)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET):
		err = errors.New("the server closed the connection during the TLS handshake: is this a TLS port?")
	case !errors.As(err, new(*net.OpError)):
		err = fault.New(fault.TLS, "", "TLS: %v", err)
	}
	plain.Close()
	return nil, err
}

// connection ends with its link, and notices a server with TLS.
type connection struct {
	net.Conn
	link    *Link
	cancel  func()
	hasRead bool
}

func (c *connection) Read(data []byte) (int, error) {
	const alert = "\x15\x03"
	n, err := c.Conn.Read(data)
	if !c.hasRead && bytes.HasPrefix(data[:n], []byte(alert)) {
		c.link.speaksTLS.Store(true)
	}
	c.hasRead = true
	return n, err
}

// Write leaves it to Read to report a broken connection: an unread TLS alert may say why it broke.
func (c *connection) Write(data []byte) (int, error) {
	if _, err := c.Conn.Write(data); err != nil {
		_ = c.Conn.(*net.TCPConn).CloseWrite()
	}
	return len(data), nil
}

func (c *connection) Close() error {
	c.cancel()
	return nil
}
