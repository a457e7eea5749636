package routing

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorate/quorate/client/go/internal/keyring"
)

// maxResponseBytes is above a node's default limits.message_bytes, with room for the proofs.
const maxResponseBytes = 128 << 20

// channel sends requests to a replica under one set of credentials, or under the current ones if that is nil.
type channel struct {
	pool        *Pool
	replica     *Replica
	credentials *keyring.Credentials
}

// connection keeps its credentials when it reconnects, so a request's signature always matches the key of the TLS handshake.
type connection struct {
	*grpc.ClientConn
	channel channel
	// users counts the requests in flight. It is guarded by the pool's mutex.
	users int
}

func (c channel) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	conn, err := c.acquire()
	if err != nil {
		return err
	}
	defer c.pool.release(conn)
	var headers metadata.MD
	err = conn.Invoke(ctx, method, request, reply, append(slices.Clip(opts), grpc.Header(&headers))...)
	c.pool.reminders.warn(c.pool.config.Logger, headers)
	return err
}

// NewStream holds the connection until the context ends.
func (c channel) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.acquire()
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.pool.release(conn) })
	return conn.NewStream(ctx, desc, method, opts...)
}

func (c channel) acquire() (*connection, error) {
	if c.credentials == nil {
		c.credentials = c.pool.config.Keyring.Current()
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	conn, err := c.connect()
	if err == nil {
		conn.users++
	}
	return conn, err
}

// release also closes the idle connections whose credentials have been replaced.
func (p *Pool) release(conn *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn.users--
	latest := p.config.Keyring.Latest()
	p.connections = slices.DeleteFunc(p.connections, func(c *connection) bool {
		isObsolete := c.users == 0 && c.channel.credentials != latest
		if isObsolete {
			// Closing can wait for the network.
			go c.Close()
		}
		return isObsolete
	})
}

// connect returns the channel's connection, which it creates if necessary. The pool's mutex must be held once the pool is in use.
func (c channel) connect() (*connection, error) {
	p := c.pool
	if p.IsClosed() {
		return nil, status.Error(codes.Canceled, ErrClosed.Error())
	}
	for _, conn := range p.connections {
		if conn.channel == c {
			return conn, nil
		}
	}
	security := &traffic{TransportCredentials: insecure.NewCredentials(), reads: &c.replica.reads}
	if c.replica.encrypted {
		security.TransportCredentials = credentials.NewTLS(c.credentials.TLS())
	}
	// The default backoff grows to two minutes, during which a restarted node would still count as down.
	reconnect := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
	client, err := grpc.NewClient("passthrough:///"+c.replica.Address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(security),
		grpc.WithUserAgent("quorate-go"),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: 10 * time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
	}, p.config.DialOptions...)...)
	if err != nil {
		return nil, err
	}
	conn := &connection{ClientConn: client, channel: c}
	p.connections = append(p.connections, conn)
	return conn, nil
}
