package formats

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Policy says whose signatures certify a checkpoint (3.3). It is immutable.
type Policy struct {
	// Cluster is the origin of the cluster that all logs belong to.
	Cluster string

	logs, witnesses []Key
	quorum          *rule
	// administrators has the IDs of the keys that can approve a removal.
	administrators []Hash
}

// rule is either one witness, or a group of which threshold members must be met. The zero value is `quorum none`.
type rule struct {
	key       Key
	threshold int
	members   []*rule
}

func (r *rule) isWitness() bool { return r.key != Key{} }

func (r *rule) equal(other *rule) bool {
	return r.key == other.key && r.threshold == other.threshold && slices.EqualFunc(r.members, other.members, (*rule).equal)
}

// metSince returns the latest time such that the signatures made since then meet the rule.
func (r *rule) metSince(signedAt func(Key) (uint64, bool)) (uint64, bool) {
	if r.isWitness() {
		return signedAt(r.key)
	}
	if r.threshold == 0 {
		return 0, true
	}
	var times []uint64
	for _, member := range r.members {
		if time, ok := member.metSince(signedAt); ok {
			times = append(times, time)
		}
	}
	if len(times) < r.threshold {
		return 0, false
	}
	slices.Sort(times)
	return times[len(times)-r.threshold], true
}

// least returns how many of the selected witnesses must sign, if all others do.
func (r *rule) least(selected func(Key) bool) (n uint32) {
	if r.isWitness() && selected(r.key) {
		return 1
	}
	needs := make([]uint32, len(r.members))
	for i, member := range r.members {
		needs[i] = member.least(selected)
	}
	slices.Sort(needs)
	for _, need := range needs[:r.threshold] {
		n += need
	}
	return n
}

// keys returns the witnesses that count for the rule.
func (r *rule) keys() (keys []Key) {
	if r.isWitness() {
		return []Key{r.key}
	}
	for _, member := range r.members {
		keys = append(keys, member.keys()...)
	}
	return keys
}

// Keys returns the keys of all logs and witnesses.
func (p *Policy) Keys() []Key { return slices.Concat(p.logs, p.witnesses) }

// Log returns the key of a ledger's log, if the policy names it.
func (p *Policy) Log(ledger string) (Key, bool) {
	i := slices.IndexFunc(p.logs, func(key Key) bool { return key.name == p.Cluster+"/"+ledger })
	if i < 0 {
		return Key{}, false
	}
	return p.logs[i], true
}

// ForLog returns the policy with this log in place of its own.
func (p *Policy) ForLog(log Key) *Policy {
	return &Policy{p.Cluster, []Key{log}, p.witnesses, p.quorum, p.administrators}
}

func (p *Policy) isReplica(key Key) bool { return key.nodeOf(p.Cluster) != 0 }

// Demand is the cosignatures that a request must ask for to satisfy a policy.
type Demand struct {
	Cosigners uint32
	// Witnesses has the key IDs of the external witnesses, of which MinWitnesses must sign.
	Witnesses    []uint32
	MinWitnesses uint32
}

// Demand returns what requests must ask for.
func (p *Policy) Demand() Demand {
	isExternal := func(key Key) bool { return !p.isReplica(key) }
	demand := Demand{Cosigners: p.quorum.least(func(Key) bool { return true }), MinWitnesses: p.quorum.least(isExternal)}
	for _, key := range p.quorum.keys() {
		if isExternal(key) && key.kind == cosignerKey {
			demand.Witnesses = append(demand.Witnesses, key.id)
		}
	}
	return demand
}

// Checkpoint is a note that satisfies a policy.
type Checkpoint struct {
	*Note
	// QuorumTime is the k-th newest cosignature time in seconds since the Unix epoch, or 0 under `quorum none`.
	QuorumTime uint64
	// expiryTime is QuorumTime, unless [Policy.DiscountFutureTimes] has lowered it.
	expiryTime uint64
}

// ErrNoQuorum means that a note lacks cosignatures. That is also how a change of the replicas first appears.
var ErrNoQuorum = errors.New("the cosignatures do not satisfy the policy")

// Certify verifies a signed note.
func (p *Policy) Certify(signed string) (*Checkpoint, error) {
	note, err := OpenNote(signed, p.Keys())
	if err != nil {
		return nil, err
	}
	if !note.signedByLog {
		if slices.ContainsFunc(p.logs, func(log Key) bool { return log.name == note.Origin }) {
			return nil, errors.New("the checkpoint is not signed by its log")
		}
		return nil, fmt.Errorf("the checkpoint belongs to %q, but the policy is for %s", note.Origin, p.logs[0].name)
	}
	return p.requireQuorum(note)
}

// certifyChange verifies a checkpoint of the system ledger. The policy of a single ledger lacks that log's key. Every replica holds
// the key, so the cosignatures then suffice.
func (p *Policy) certifyChange(signed string) (*Checkpoint, error) {
	if system, ok := p.Log(SystemLedger); ok {
		return p.ForLog(system).Certify(signed)
	}
	note, err := OpenNote(signed, p.witnesses)
	if err != nil {
		return nil, err
	}
	if note.Origin != p.Cluster+"/"+SystemLedger {
		return nil, fmt.Errorf("the checkpoint belongs to %q, and not to the system ledger", note.Origin)
	}
	return p.requireQuorum(note)
}

// UnknownNodes returns the nodes of the cluster whose names are on a note's signatures, and in none of the policies.
func UnknownNodes(signed string, policies []*Policy) (names []string) {
	for line := range strings.Lines(signed) {
		fields := strings.Fields(line)
		if len(fields) != 3 || fields[0] != "—" || !strings.HasPrefix(fields[1], policies[0].Cluster+"/node/") {
			continue
		}
		isSigner := func(key Key) bool { return key.name == fields[1] }
		if !slices.ContainsFunc(policies, func(p *Policy) bool { return slices.ContainsFunc(p.witnesses, isSigner) }) {
			names = append(names, fields[1])
		}
	}
	return names
}

// Uncosigned returns a note as a checkpoint without checking its quorum. It proves nothing, and serves only to classify a failure.
func (p *Policy) Uncosigned(signed string) (*Checkpoint, error) {
	note, err := OpenNote(signed, p.logs)
	return &Checkpoint{Note: note}, err
}

func (p *Policy) requireQuorum(note *Note) (*Checkpoint, error) {
	time, ok := p.quorum.metSince(func(key Key) (uint64, bool) {
		c, ok := note.cosignatureOf(key)
		return c.time, ok
	})
	if ok {
		return &Checkpoint{note, time, time}, nil
	}
	var missing []string
	for _, key := range p.quorum.keys() {
		if _, ok := note.cosignatureOf(key); !ok {
			missing = append(missing, key.name)
		}
	}
	return nil, fmt.Errorf("%w; missing: %s", ErrNoQuorum, strings.Join(missing, ", "))
}

// MaxClockSkew is how many seconds a cosignature may be ahead of the verifier's clock. A later one is future-dated: it counts for
// certification, but not for freshness or expiry.
const MaxClockSkew = 300

// QuorumTimeUntil returns the k-th newest time among the cosignatures that are dated no later than latest, if those are a quorum.
func (p *Policy) QuorumTimeUntil(c *Checkpoint, latest uint64) (uint64, bool) {
	if !slices.ContainsFunc(c.cosignatures, func(signed cosignature) bool { return signed.time > latest }) {
		return c.QuorumTime, true
	}
	return p.quorum.metSince(func(key Key) (uint64, bool) {
		signed, ok := c.cosignatureOf(key)
		return signed.time, ok && signed.time <= latest
	})
}

// DiscountFutureTimes returns a checkpoint in which future-dated cosignatures cannot make values expire.
func (p *Policy) DiscountFutureTimes(c *Checkpoint, now uint64) *Checkpoint {
	time, ok := p.QuorumTimeUntil(c, now+MaxClockSkew)
	if !ok {
		// The verifier's clock may be the wrong one. What has expired even by that clock stays expired.
		time = min(c.QuorumTime, now)
	}
	if time == c.expiryTime {
		return c
	}
	return &Checkpoint{c.Note, c.QuorumTime, time}
}

// withReplicas returns the same policy for other replicas (5). That is defined only if all replicas are members of one group.
// Any two quorums of that group share at least overlap members.
func (p *Policy) withReplicas(replicas []Key, overlap int) (*Policy, error) {
	external := slices.DeleteFunc(slices.Clone(p.witnesses), p.isReplica)
	for _, key := range replicas {
		if slices.ContainsFunc(external, key.collides) {
			return nil, fmt.Errorf("%s has the key of an external witness", key.name)
		}
	}
	count, found := len(p.witnesses)-len(external), false
	var replace func(*rule) *rule
	replace = func(old *rule) *rule {
		changed := &rule{key: old.key, threshold: old.threshold}
		for _, member := range old.members {
			if !p.isReplica(member.key) {
				changed.members = append(changed.members, replace(member))
			}
		}
		if count > 0 && len(old.members)-len(changed.members) == count {
			for _, key := range replicas {
				changed.members = append(changed.members, &rule{key: key})
			}
			size := len(changed.members)
			changed.threshold = max(scaleThreshold(old.threshold, len(old.members), size), (size+overlap+1)/2)
			found = true
		}
		return changed
	}
	quorum := replace(p.quorum)
	if !found {
		return nil, errors.New("the replicas are not the members of one group of the policy")
	}
	return &Policy{p.Cluster, p.logs, append(external, replicas...), quorum, p.administrators}, nil
}

// scaleThreshold returns how many of size members correspond to k of n.
func scaleThreshold(k, n, size int) int {
	majority := size/2 + 1
	switch {
	case k == n && n > 1:
		return size
	case k == n/2+1:
		return majority
	}
	return max(majority, int(math.Ceil(float64(k*size)/float64(n))))
}
