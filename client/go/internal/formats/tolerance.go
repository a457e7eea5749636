package formats

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// ErrWeakerSet means that a change is proven, but leads to a set that needs fewer signatures, and that no known administrator approved.
var ErrWeakerSet = errors.New("the cluster now tolerates fewer lying nodes than the trust policy")

// tolerance is how many members of the replicas' group must lie to defeat a rule of k of n: k to forge a checkpoint, 2k − n to fork.
type tolerance struct{ toForge, toFork int }

func (p *Policy) tolerance() tolerance {
	for rules := []*rule{p.quorum}; len(rules) > 0; rules = append(rules[1:], rules[0].members...) {
		if group := rules[0]; slices.ContainsFunc(group.members, func(r *rule) bool { return p.isReplica(r.key) }) {
			return tolerance{group.threshold, 2*group.threshold - len(group.members)}
		}
	}
	return tolerance{}
}

// keepTolerance derives a policy that tolerates as many liars as required (5).
func (m *Membership) keepTolerance(previous *Membership, approved bool) (err error) {
	offered := m.linkPolicy.tolerance()
	if approved {
		m.required = offered
	} else if len(m.Members) > len(previous.Members) {
		// An approval wears off as the cluster grows again. The larger set does not count yet: it may be half of a replacement.
		m.required = previous.Policy.tolerance()
	}
	limit := m.original.tolerance()
	m.required = tolerance{min(m.required.toForge, limit.toForge), min(m.required.toFork, limit.toFork)}
	if offered.toForge < m.required.toForge {
		return fmt.Errorf("%w: epoch %d lowers the number of signatures from %d to %d, and no administrator that the policy names signed "+
			"the change. If it was intended, get a new policy from an administrator (`quorate policy export --follow --accept-weaker`)",
			ErrWeakerSet, m.Epoch, m.required.toForge, offered.toForge)
	}
	m.Policy, err = m.original.withReplicas(keysOf(m.Members), m.required.toFork)
	return err
}

// isApproved reports whether next is this set without one member, whose removal in this epoch an administrator has signed.
func (m *Membership) isApproved(next []Member, approval []byte) bool {
	removed := slices.IndexFunc(m.Members, func(member Member) bool { return !slices.Contains(next, member) })
	if removed < 0 || !slices.Equal(slices.Concat(m.Members[:removed], m.Members[removed+1:]), next) {
		return false
	}
	fields, err := decode(approval, bytesField, numberField, bytesField, bytesField, bytesField)
	if err != nil {
		return false
	}
	origin := []byte(m.original.Cluster + "/" + SystemLedger)
	originHash := hash(origin)
	subject := hash([]byte("removal\n"), be.AppendUint64(nil, m.Epoch), be.AppendUint64(nil, m.Members[removed].ID))
	message := slices.Concat([]byte("quorate-admin/v1\n"), originHash[:], be.AppendUint64(nil, fields[2].number), subject[:])
	publicKey := fields[4].bytes
	return bytes.Equal(fields[1].bytes, origin) && bytes.Equal(fields[3].bytes, subject[:]) &&
		slices.Contains(m.original.administrators, hash(publicKey)) && verifyClient(publicKey, message, fields[5].bytes)
}
