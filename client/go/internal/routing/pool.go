// Package routing sends calls to the nodes of a cluster: it finds the leader, and retries on other nodes until the deadline.
//
// Nothing that it learns is trusted. A false hint can delay a call, but cannot change its result.
package routing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/keyring"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// maxReplicas bounds the addresses that nodes can make a client remember.
const maxReplicas = 256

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
	Keyring   *keyring.Keyring
	// Plaintext allows endpoints without TLS.
	Plaintext   bool
	DialOptions []grpc.DialOption
	Logger      *slog.Logger
}

// Replica is one address of a node. Its requests use the current credentials.
type Replica struct {
	pb.LedgerClient
	Address string

	isConfigured, encrypted bool
	// reads is counted by [traffic].
	reads atomic.Uint64
	// node is 0 until the node's ID is known. It is guarded by the pool's mutex.
	node uint64
}

// Pool holds the connections to a cluster.
type Pool struct {
	config Config
	// lifetime ends when the pool is closed.
	lifetime context.Context
	close    context.CancelFunc

	reminders reminders

	mu          sync.Mutex
	replicas    []*Replica
	connections []*connection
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
	case encrypted && p.config.Keyring.Latest().TLS() == nil:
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
	replica := &Replica{Address: address, encrypted: encrypted}
	replica.LedgerClient = pb.NewLedgerClient(channel{pool: p, replica: replica})
	// This reports invalid dial options before the first call.
	if _, err := (channel{p, replica, p.config.Keyring.Latest()}).connect(); err != nil {
		return nil, err
	}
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
	for _, conn := range p.connections {
		errs = append(errs, conn.Close())
	}
	p.connections = nil
	return errors.Join(errs...)
}

// IsAnonymous reports whether calls present no key.
func (p *Pool) IsAnonymous() bool { return p.config.Keyring.Latest().IsAnonymous() }
