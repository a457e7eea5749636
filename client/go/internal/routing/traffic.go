package routing

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
)

// traffic counts the reads from a replica's connections. On a slow link, a status queues behind a large response, and only the bytes
// that arrive show that the node is alive. It wraps the credentials, because that leaves the choice of a dialer to the user.
type traffic struct {
	credentials.TransportCredentials
	reads *atomic.Uint64
}

func (t *traffic) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return t.TransportCredentials.ClientHandshake(ctx, authority, countedConn{raw, t.reads})
}

type countedConn struct {
	net.Conn
	reads *atomic.Uint64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.reads.Add(1)
	}
	return n, err
}
