package routing

import (
	"context"
	"slices"
	"time"

	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	surveyTimeout = time.Second
	// surveyGrace is how long a survey waits for other nodes after the first response.
	surveyGrace = 250 * time.Millisecond
	// surveyInterval is how long the result of a survey is reused, however many calls are waiting.
	surveyInterval = 250 * time.Millisecond
)

// survey is one round of asking all replicas for their status. Its other fields may be read once done is closed.
type survey struct {
	done     chan struct{}
	ended    time.Time
	statuses map[*Replica]*pb.StatusResponse
}

// ask returns the status of each replica that responds, and learns the addresses of other members.
func (p *Pool) ask(ctx context.Context) map[*Replica]*pb.StatusResponse {
	p.mu.Lock()
	s := p.survey
	if s == nil || (!s.ended.IsZero() && time.Since(s.ended) > surveyInterval) {
		s = &survey{done: make(chan struct{}), statuses: map[*Replica]*pb.StatusResponse{}}
		p.survey = s
		go p.run(s, slices.Clone(p.replicas))
	}
	p.mu.Unlock()
	select {
	case <-s.done:
		return s.statuses
	case <-ctx.Done():
		return nil
	}
}

func (p *Pool) run(s *survey, replicas []*Replica) {
	ctx, cancel := context.WithTimeout(p.lifetime, surveyTimeout)
	defer cancel()
	type result struct {
		replica *Replica
		status  *pb.StatusResponse
		err     error
	}
	results := make(chan result, len(replicas))
	for _, replica := range replicas {
		go func() {
			status, err := replica.Status(ctx, &pb.StatusRequest{})
			results <- result{replica, status, err}
		}()
	}
	isOtherCluster := false
	for range replicas {
		r := <-results
		if r.replica.isConfigured && (isUntrustedCertificate(r.err) || !slices.Contains([]string{"", p.config.Cluster}, r.status.GetCluster())) {
			isOtherCluster = true
		}
		if r.err == nil {
			if s.statuses[r.replica] = r.status; len(s.statuses) == 1 {
				defer time.AfterFunc(surveyGrace, cancel).Stop()
			}
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.record(s, replicas, isOtherCluster)
	s.ended = time.Now()
	close(s.done)
}

// record notes which node is at which address. p.mu must be held.
func (p *Pool) record(s *survey, replicas []*Replica, isOtherCluster bool) {
	responded := map[uint64]bool{}
	// Configured endpoints come first. Behind a port forward, they are the only addresses that work.
	for _, replica := range replicas {
		if status := s.statuses[replica]; status != nil {
			if replica.node = status.NodeId; !responded[status.NodeId] {
				responded[status.NodeId], p.nodes[status.NodeId] = true, replica
			}
		}
	}
	// If the endpoints now lead to a restored cluster, the old one must not respond in its place.
	if isOtherCluster {
		return
	}
	for _, member := range p.members {
		if !responded[member.ID] {
			p.learn(member.ID, member.Address)
		}
	}
	for _, status := range s.statuses {
		for _, member := range status.Members {
			if member.GetVoter() && !responded[member.NodeId] {
				p.learn(member.NodeId, member.ClientAddress)
			}
		}
	}
}

// All returns the configured endpoints and one address of every other member.
func (p *Pool) All(ctx context.Context) []*Replica {
	p.ask(ctx)
	return p.Known()
}

// Known is like [Pool.All], but does not ask the nodes for further members first.
func (p *Pool) Known() []*Replica {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.replicas), func(r *Replica) bool {
		return p.hasLeft(r) || (!r.isConfigured && p.nodes[r.node] != r)
	})
}

// followLeader sends writes to the node that a follower has named, and reports whether that was possible.
func (p *Pool) followLeader(ctx context.Context, follower *Replica, node uint64, address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes[node] == nil && p.at(address) == nil {
		// A configured endpoint may lead to that node under another address.
		p.mu.Unlock()
		p.ask(ctx)
		p.mu.Lock()
	}
	leader := p.nodes[node]
	if leader == nil {
		leader = p.learn(node, address)
	}
	if leader == nil || leader == follower {
		return false
	}
	p.current[Leader] = leader
	return true
}

// isStranded reports whether a call that waits for this replica would do better elsewhere. A replica that is merely slow keeps its
// calls, because sending a large request again would not help.
func (p *Pool) isStranded(ctx context.Context, route Route, replica *Replica) bool {
	reads := replica.reads.Load()
	statuses := p.ask(ctx)
	// How many of the other nodes follow each leader.
	followers := map[uint64]int{}
	for other, status := range statuses {
		if other != replica && status.Leader != 0 {
			followers[status.Leader]++
		}
	}
	switch {
	case len(followers) == 0:
		return false
	case route == Leader:
		return p.leaveFormerLeader(replica, followers)
	case statuses[replica] != nil:
		return statuses[replica].Leader == 0
	}
	// A shared survey may have ended already, so the replica gets some time of its own.
	Sleep(ctx, surveyGrace)
	return replica.reads.Load() == reads
}

// leaveFormerLeader sends writes to a node that more of the others follow, and reports whether there is one.
func (p *Pool) leaveFormerLeader(replica *Replica, followers map[uint64]int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, count := range followers {
		if count > followers[replica.node] {
			if leader := p.nodes[node]; leader != nil {
				p.current[Leader] = leader
			}
			return true
		}
	}
	return false
}
