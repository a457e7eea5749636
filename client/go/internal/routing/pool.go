// Package routing sends calls to the nodes of a cluster: it finds the leader, and retries on other nodes until the deadline.
//
// Nothing that it learns is trusted. A false hint can delay a call, but cannot change its result.
package routing

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	// maxReplicas bounds the addresses that nodes can make a client remember.
	maxReplicas = 256
	// maxResponseBytes is above a node's default limits.message_bytes, with room for the proofs.
	maxResponseBytes = 128 << 20
)

// Route says which nodes can serve a call.
type Route int

// The routes.
const (
	AnyNode Route = iota
	Leader
)

// Config describes how to reach a cluster.
type Config struct {
	// Cluster is the origin of the cluster.
	Cluster   string
	Endpoints []string
	// TLS is nil if there is no CA certificate.
	TLS *tls.Config
	// Plaintext allows endpoints without TLS.
	Plaintext   bool
	DialOptions []grpc.DialOption
}

// Replica is the connection to one address.
type Replica struct {
	pb.LedgerClient
	Address string

	conn                    *grpc.ClientConn
	isConfigured, encrypted bool
	traffic                 *traffic
	// node is 0 until the node's ID is known. It is guarded by the pool's mutex.
	node uint64
}

// Pool holds the connections to a cluster.
type Pool struct {
	config Config
	// lifetime ends when the pool is closed.
	lifetime context.Context
	close    context.CancelFunc

	mu       sync.Mutex
	replicas []*Replica
	// current is where the next call on each route goes.
	current [2]*Replica
	// nodes has the address under which each node last responded or, failing that, was named.
	nodes           map[uint64]*Replica
	members, former []formats.Member
	survey          *survey
}

// New returns a pool, which connects on first use.
func New(config Config) (*Pool, error) {
	p := &Pool{config: config, nodes: map[uint64]*Replica{}}
	p.lifetime, p.close = context.WithCancel(context.Background())
	for _, endpoint := range config.Endpoints {
		if err := p.addEndpoint(endpoint); err != nil {
			return nil, errors.Join(fmt.Errorf("endpoint %q: %w", endpoint, err), p.Close())
		}
	}
	if len(p.replicas) == 0 {
		return nil, errors.New("no endpoints: use WithEndpoints, or FromEnvironment with QUORATE_ENDPOINTS or a saved context")
	}
	p.current = [2]*Replica{p.replicas[0], p.replicas[0]}
	return p, nil
}

func (p *Pool) addEndpoint(endpoint string) error {
	address, isHTTPS := strings.CutPrefix(strings.TrimRight(strings.ToLower(endpoint), "/"), "https://")
	address, isHTTP := strings.CutPrefix(address, "http://")
	encrypted := isHTTPS || !p.config.Plaintext
	switch {
	case isHTTP && encrypted:
		return errors.New("it is not encrypted: use https://, or allow this with WithPlaintext")
	case encrypted && p.config.TLS == nil:
		return errors.New("no CA certificate: use WithCA, or FromEnvironment with QUORATE_CACERT or a saved context")
	}
	replica, err := p.add(address, encrypted)
	if err == nil {
		replica.isConfigured = true
	}
	return err
}

// add returns the replica at an address, which it creates if necessary. p.mu must be held once the pool is in use.
func (p *Pool) add(address string, encrypted bool) (*Replica, error) {
	if replica := p.at(address); replica != nil {
		return replica, nil
	}
	host, port, _ := net.SplitHostPort(address)
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || host == "" || strings.ContainsAny(host, "/@?# ") {
		return nil, errors.New("expected HOST:PORT or https://HOST:PORT")
	}
	if len(p.replicas) >= maxReplicas || p.IsClosed() {
		return nil, errors.New("no more connections can be opened")
	}
	security := &traffic{TransportCredentials: insecure.NewCredentials()}
	if encrypted {
		security.TransportCredentials = credentials.NewTLS(p.config.TLS)
	}
	// The default backoff grows to two minutes, during which a restarted node would still count as down.
	reconnect := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}
	conn, err := grpc.NewClient("passthrough:///"+address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(security),
		grpc.WithUserAgent("quorate-go"),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: 10 * time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
	}, p.config.DialOptions...)...)
	if err != nil {
		return nil, err
	}
	replica := &Replica{LedgerClient: pb.NewLedgerClient(conn), Address: address, conn: conn, encrypted: encrypted, traffic: security}
	p.replicas = append(p.replicas, replica)
	return replica, nil
}

// At returns the replica at an address, or nil.
func (p *Pool) At(address string) *Replica {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at(address)
}

func (p *Pool) at(address string) *Replica {
	for _, replica := range p.replicas {
		if replica.Address == address {
			return replica
		}
	}
	return nil
}

// learn adds the address that is named for a node. It returns nil if the address is unusable. p.mu must be held.
func (p *Pool) learn(node uint64, address string) *Replica {
	encrypted := slices.ContainsFunc(p.replicas, func(r *Replica) bool { return r.encrypted })
	replica, err := p.add(address, encrypted)
	if err != nil {
		return nil
	}
	if replica.node == 0 || p.hasLeft(replica) {
		replica.node = node
	}
	if p.nodes[node] == nil && replica.node == node {
		p.nodes[node] = replica
	}
	return replica
}

// SetMembers records the proven members. Their addresses come into use with the next survey.
func (p *Pool) SetMembers(members, former []formats.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members, p.former = members, former
	// Current members come first, because one may have taken over the address of a former member.
	for _, member := range slices.Concat(members, former) {
		if replica := p.at(member.Address); replica != nil && (replica.node == 0 || p.hasLeft(replica)) {
			replica.node = member.ID
		}
	}
}

func (p *Pool) hasLeft(replica *Replica) bool {
	return slices.ContainsFunc(p.former, func(member formats.Member) bool { return member.ID == replica.node })
}

// pick returns the replica for the next attempt, and how many are in use.
func (p *Pool) pick(route Route) (*Replica, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hasLeft(p.current[route]) {
		p.rotate(route)
	}
	count := 0
	for _, replica := range p.replicas {
		if !p.hasLeft(replica) {
			count++
		}
	}
	return p.current[route], max(count, 1)
}

// rotate moves a route to the next replica that has not left the cluster. p.mu must be held.
func (p *Pool) rotate(route Route) {
	start := slices.Index(p.replicas, p.current[route])
	for step := range p.replicas {
		if next := p.replicas[(start+1+step)%len(p.replicas)]; !p.hasLeft(next) {
			p.current[route] = next
			return
		}
	}
}

// Avoid sends the next calls on a route to another replica. Concurrent calls that fail on one replica move the route only once.
func (p *Pool) Avoid(route Route, replica *Replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current[route] == replica {
		p.rotate(route)
	}
}

// IsClosed reports whether [Pool.Close] has been called.
func (p *Pool) IsClosed() bool { return p.lifetime.Err() != nil }

// Close closes all connections, and ends the calls in flight.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.IsClosed() {
		return nil
	}
	p.close()
	var errs []error
	for _, replica := range p.replicas {
		errs = append(errs, replica.conn.Close())
	}
	return errors.Join(errs...)
}
