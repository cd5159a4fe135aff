package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
	"github.com/fencelock/fencelock/clients/go/internal/fault"
	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

// GetPlacement is the only method that is sent without an expected cluster ID, and whose answer is accepted from any
// cluster.
const GetPlacement = "GetPlacement"

// ForceRelease is the only method of AdminService that this client calls. All others belong to LockService.
const ForceRelease = "ForceRelease"

const (
	messageSizeMax    = 4 << 20
	statusUnavailable = "14"
)

var errForeign = fault.New(fault.Protocol, "", "the response is not from Fencelock: check the port")

// Call invokes a gRPC method that has a single response, and returns that response.
func Call[T any](ctx context.Context, l *Link, method string, request any) (response *T, err error) {
	err = Stream(ctx, l, method, request, func(message *T) error {
		response = message
		return nil
	})
	if err == nil && response == nil {
		err = errForeign
	}
	return response, err
}

// Stream invokes a gRPC method, and passes each response to receive. If receive returns an error, the call ends. The
// request is either one message or an *Outbox.
func Stream[T any](ctx context.Context, l *Link, method string, request any, receive func(*T) error) error {
	l.addCalls(1)
	defer l.addCalls(-1)
	if method == "Acquire" {
		l.acquires.Add(1)
		defer l.acquires.Add(-1)
	}
	if isSentOnce(request) {
		l.unrepeatable.Add(1)
		defer l.unrepeatable.Add(-1)
	}
	answered := l.expectAnswer(request)
	defer answered()
	err := l.exchange(ctx, method, request, func(data []byte) error {
		if answered(); l.reads.Add(1) == 1 && l.isUsable() {
			l.channel.locked(func() { l.channel.race.extra = 0 })
		}
		var message T
		if wire.Unmarshal(data, &message) != nil {
			return errForeign
		}
		return receive(&message)
	})
	if ctx.Err() != context.Canceled && blamesEndpoint(fault.Of(err)) {
		l.Leave()
		l.channel.cluster.Failed()
	}
	// Discard a grant that arrives after ctx has ended. net/http can reset a call and still deliver its response, and
	// the caller has given up by then.
	if err == nil && method == "Acquire" && ctx.Err() != nil {
		return l.broken(ctx.Err())
	}
	return err
}

// expectAnswer probes the link if the call's first answer is late. Call the returned function when that answer arrives.
//
// The probes are repeated, because a gateway may answer one and then go silent. For a call that may wait in a queue,
// the repetition is left to keepProbing.
func (l *Link) expectAnswer(request any) (answered func()) {
	var isAnswered atomic.Bool
	patience, waits := l.patienceFor(request), mayWait(request)
	timer := time.AfterFunc(patience, func() {
		l.closeIfSilent(patience)
		for !waits && clock.Sleep(l.ctx, patienceMax, nil) && !isAnswered.Load() {
			l.closeIfSilent(patienceMax)
		}
	})
	return func() {
		isAnswered.Store(true)
		timer.Stop()
	}
}

func blamesEndpoint(err fault.Error) bool {
	if err.Code == fault.NoLeader {
		return err.Reason != fault.WatchInterrupted
	}
	return err.Code != fault.None && err.Reason == ""
}

func (l *Link) exchange(ctx context.Context, method string, request any, receive func([]byte) error) error {
	var body io.Reader
	if outbox, isStream := request.(*Outbox); isStream {
		body = outbox
	} else {
		body = bytes.NewReader(frame(nil, request))
	}
	response, err := l.post(ctx, pathOf(method), l.header(ctx, method), body)
	if err != nil {
		return l.broken(err)
	}
	defer response.Body.Close()
	if err := l.checkHeader(response, method); err != nil {
		return err
	}
	for {
		data, err := readMessage(response.Body)
		if err == io.EOF && response.Trailer.Get("Grpc-Status")+response.Header.Get("Grpc-Status") != "" {
			return statusOf(response.Trailer)
		} else if err != nil {
			return l.broken(err)
		}
		if err := receive(data); err != nil {
			return err
		}
	}
}

func pathOf(method string) string {
	if method == ForceRelease {
		return "/fencelock.v1.AdminService/" + method
	}
	return "/fencelock.v1.LockService/" + method
}

func (l *Link) broken(err error) error {
	if l.ctx.Err() != nil { // We closed the link ourselves. net/http's error would only mention a closed socket.
		return fault.New(fault.Unreachable, "", "%s did not answer, and the client has closed the connection", l.endpoint)
	}
	return fault.New(fault.Unreachable, "", "%s did not answer: %v", l.endpoint, err)
}

type secretKey struct{}

// WithSecret returns a context whose calls send this secret as their credential. An empty one sends none.
func WithSecret(ctx context.Context, secret string) context.Context {
	return context.WithValue(ctx, secretKey{}, secret)
}

func (l *Link) header(ctx context.Context, method string) http.Header {
	header := http.Header{}
	if secret, _ := ctx.Value(secretKey{}).(string); secret != "" {
		header.Set("Authorization", "Bearer "+secret)
	}
	if id := l.channel.cluster.ID(); id != "" && method != GetPlacement {
		header.Set("Fencelock-Cluster", id)
	}
	return header
}

func (l *Link) checkHeader(response *http.Response, method string) error {
	err := statusOf(response.Header) // A call that fails early has its status in the headers instead of the trailers.
	if l.isStranger(response.Header, method) {
		l.Leave()
		if fault.Of(err).Reason != fault.WrongCluster && (err != nil || method != GetPlacement) {
			return fault.New(fault.Unreachable, "", "%s belongs to a different cluster than the one this client used before", l.endpoint)
		}
	}
	isGRPC := strings.HasPrefix(response.Header.Get("Content-Type"), "application/grpc")
	if err != nil || response.StatusCode == http.StatusOK && isGRPC {
		return err
	}
	code, isFinal := map[int]int{http.StatusUnauthorized: fault.Credential, http.StatusForbidden: fault.Denied,
		http.StatusNotFound: fault.Unsupported}[response.StatusCode]
	if !isFinal {
		code = fault.Unreachable
	}
	return fault.New(code, "", "%s answered HTTP %d: check the port, the proxy there, and the node behind it", l.endpoint,
		response.StatusCode)
}

func (l *Link) isStranger(header http.Header, method string) bool {
	lineage := header.Get("Fencelock-Cluster")
	if lineage == "" || header.Get("Grpc-Status") == statusUnavailable {
		return false // Do not adopt the ID of a cluster that cannot serve.
	}
	var version uint64
	if method != GetPlacement {
		version, _ = strconv.ParseUint(header.Get("Fencelock-Placement"), 10, 64)
	}
	return !l.channel.cluster.Meet(strings.Split(lineage, ","), version)
}

func statusOf(header http.Header) error {
	text, message := header.Get("Grpc-Status"), header.Get("Grpc-Message")
	if text == "" || text == "0" {
		return nil
	}
	if decoded, err := url.PathUnescape(message); err == nil {
		message = decoded
	}
	code, _ := strconv.ParseUint(text, 10, 32)
	retryAfter, _ := strconv.ParseUint(header.Get("Fencelock-Retry-After-Ms"), 10, 32)
	return fault.FromStatus(wire.Status{Code: uint32(code), Message: message, Reason: header.Get("Fencelock-Reason"),
		Field: header.Get("Fencelock-Field"), RetryAfter: time.Duration(retryAfter) * time.Millisecond})
}

func readMessage(body io.Reader) ([]byte, error) {
	var prefix [5]byte
	if _, err := io.ReadFull(body, prefix[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix[1:])
	if prefix[0] != 0 || size > messageSizeMax {
		return nil, errForeign
	}
	data := make([]byte, size)
	_, err := io.ReadFull(body, data)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return data, err
}
