// gRPC on plain HTTP/2. A gRPC library would neither leave answers unread nor send half a request,
// and would spend the members' processor time on decoding.
package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
)

const (
	rangePath = "/etcdserverpb.KV/Range"
	putPath   = "/etcdserverpb.KV/Put"
	txnPath   = "/etcdserverpb.KV/Txn"
	watchPath = "/etcdserverpb.Watch/Watch"
)

type protocol int

const (
	grpc protocol = iota
	// An answer that is not read stops at the window of its stream.
	narrowGrpc
	// Nothing is read from the socket once an answer has begun, however wide the window is.
	deafGrpc
	gateway
)

// What a member has answered instead of doing the work.
type refusal string

// The request was wrong, so the load tests nothing.
type mistake string

func (r refusal) Error() string { return string(r) }
func (m mistake) Error() string { return string(m) }

type connection struct {
	*http.ClientConn
	to       string
	protocol protocol
	isDeaf   atomic.Bool
}

type socket struct {
	net.Conn
	isDeaf *atomic.Bool
	over   context.Context
}

func (s socket) Read(into []byte) (int, error) {
	if s.isDeaf.Load() {
		<-s.over.Done()
	}
	return s.Conn.Read(into)
}

func dialer(from string) *net.Dialer {
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
}

// The connection ends with the context.
func dial(ctx context.Context, to, from string, spoken protocol) (*connection, error) {
	c := &connection{to: to, protocol: spoken}
	transport := http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetHTTP1(spoken == gateway)
	transport.Protocols.SetUnencryptedHTTP2(spoken != gateway)
	if spoken == narrowGrpc {
		transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	}
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		plain, err := dialer(from).DialContext(ctx, "tcp", to)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { plain.Close() })
		return socket{plain, &c.isDeaf, ctx}, nil
	}
	var err error
	c.ClientConn, err = transport.NewClientConn(ctx, "http", to)
	return c, err
}

func frame(message interface{ Marshal() ([]byte, error) }) []byte {
	encoded := must(message.Marshal())
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(encoded))), encoded...)
}

// A body that goes on with silence.
type unfinished struct {
	bytes.Reader
	over   context.Context
	cancel func()
}

func thenSilence(ctx context.Context, sent []byte) io.Reader {
	over, cancel := context.WithCancel(ctx)
	return struct{ io.ReadCloser }{&unfinished{*bytes.NewReader(sent), over, cancel}}
}

func (u *unfinished) Read(into []byte) (int, error) {
	if u.Len() > 0 {
		return u.Reader.Read(into)
	}
	<-u.over.Done()
	return 0, u.over.Err()
}

func (u *unfinished) Close() error {
	u.cancel()
	return nil
}

// Returns once the answer has begun.
func (c *connection) open(ctx context.Context, path string, body io.Reader) (*http.Response, error) {
	request := must(http.NewRequestWithContext(ctx, "POST", "http://"+c.to+path, body))
	if c.protocol != gateway {
		request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	}
	answer, err := c.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		if answer.StatusCode == http.StatusBadRequest || answer.StatusCode == http.StatusNotFound {
			return nil, mistake(text)
		}
		return nil, refusal(text)
	}
	return answer, status(answer.Header)
}

// Reads the first bytes of the answer, and no more.
func (c *connection) stall(ctx context.Context, path string, body io.Reader) (*http.Response, error) {
	answer, err := c.open(ctx, path, body)
	if err != nil {
		return nil, err
	}
	if _, err := answer.Body.Read(make([]byte, 1)); err != nil {
		return nil, cmp.Or(status(answer.Trailer), err)
	}
	c.isDeaf.Store(c.protocol == deafGrpc)
	return answer, nil
}

func drain(answer *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body)
	return cmp.Or(err, status(answer.Trailer))
}

func (c *connection) call(ctx context.Context, path string, request []byte) error {
	return drain(c.open(ctx, path, bytes.NewReader(request)))
}

func status(fields http.Header) error {
	text, _ := url.PathUnescape(fields.Get("Grpc-Message"))
	switch fields.Get("Grpc-Status") {
	case "", "0":
		return nil
	case "3", "12": // INVALID_ARGUMENT and UNIMPLEMENTED
		return mistake(text)
	}
	return refusal(text)
}

func is[Kind error](err error) bool {
	_, found := errors.AsType[Kind](err)
	return found
}
