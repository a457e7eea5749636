package formats

import (
	"errors"
	"fmt"
	"slices"
)

// CosignersKey is the key of the cosigner set in the system ledger (1.6).
const CosignersKey = "cosigners"

// LedgerKey returns the key of a ledger's record in the system ledger.
func LedgerKey(name string) string { return "ledgers/" + name }

// ParseLedgerRecord returns the log key from the record of the ledger with this origin.
func ParseLedgerRecord(record []byte, origin string) (Key, error) {
	fields, err := decode(record, bytesField, bytesField, bytesField)
	if err != nil {
		return Key{}, err
	}
	key, err := ParseKey(string(fields[3].bytes))
	if err != nil {
		return Key{}, err
	}
	if string(fields[2].bytes) != origin || key.name != origin || key.kind != logKey {
		return Key{}, fmt.Errorf("the system record of %s describes another log", origin)
	}
	return key, nil
}

// Member is a replica in a cosigner set.
type Member struct {
	ID      uint64
	Address string

	key      Key
	blockKey string
}

// Membership is the latest cosigner set that is proven, and the policy for it. It is immutable.
type Membership struct {
	Policy *Policy
	// Epoch is 0, and Members is empty, until the set that the original policy names has been found.
	Epoch   uint64
	Members []Member
	// Former has the members of earlier sets that have left.
	Former []Member

	// Each policy is derived from the original one: "two of two" no longer says that the rule was a majority.
	original *Policy
	// linkPolicy is Policy without a raised threshold. It verifies changes, on which nodes guarantee only a majority's signatures.
	linkPolicy *Policy
	// required is what a set must tolerate unless it is approved: as much as original, or less after an approved removal.
	required tolerance
}

// NewMembership starts with the replicas of a policy.
func NewMembership(policy *Policy) *Membership {
	return &Membership{Policy: policy, original: policy, linkPolicy: policy, required: policy.tolerance()}
}

// CanChange reports whether the policy has a rule for new replicas.
func (m *Membership) CanChange() bool {
	_, err := m.original.withReplicas(nil, 0)
	return err == nil
}

// FormerKeys returns the keys of the members that have left, which may have signed stored checkpoints.
func (m *Membership) FormerKeys() []Key { return keysOf(m.Former) }

func keysOf(members []Member) (keys []Key) {
	for _, member := range members {
		keys = append(keys, member.key)
	}
	return keys
}

// Next verifies the checkpoint that begins the next epoch (5). readSet must return the verified contents of [CosignersKey] there.
// For epochs before the one that the original policy names, Next returns m. An exempt change needs no approval.
func (m *Membership) Next(signed string, exempt bool, readSet func(*Checkpoint) (*Contents, error)) (*Membership, error) {
	checkpoint, err := m.linkPolicy.certifyChange(signed)
	if err != nil && m.Epoch == 0 {
		return m, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the members of epoch %d did not sign the next change: %w", m.Epoch, err)
	}
	record, err := readSet(checkpoint)
	if err != nil {
		return nil, err
	}
	next := &Membership{Policy: m.Policy, Former: slices.Clone(m.Former), original: m.original, linkPolicy: m.linkPolicy, required: m.required}
	if next.Epoch, next.Members, err = parseCosignerSet(record.Value, m.Policy.Cluster); err != nil {
		return nil, fmt.Errorf("the cosigner set is invalid: %w", err)
	}
	if m.Epoch == 0 {
		if !m.Policy.hasExactly(keysOf(next.Members)) {
			return m, nil
		}
		return next, nil
	}
	if err := next.succeed(m); err != nil {
		return nil, err
	}
	if _, err := next.linkPolicy.certifyChange(signed); err != nil {
		return nil, fmt.Errorf("the members of epoch %d did not sign its beginning: %w", next.Epoch, err)
	}
	if err := next.keepTolerance(m, exempt || m.isApproved(next.Members, record.Attributes)); err != nil {
		return nil, err
	}
	return next, nil
}

func (p *Policy) hasExactly(replicas []Key) bool {
	count := 0
	for _, key := range p.witnesses {
		if slices.Contains(replicas, key) {
			count++
		} else if p.isReplica(key) {
			return false
		}
	}
	return count == len(replicas)
}

// succeed checks the set against its predecessor, and derives its linkPolicy.
func (m *Membership) succeed(previous *Membership) (err error) {
	if m.Epoch != previous.Epoch+1 {
		return fmt.Errorf("epoch %d does not follow epoch %d", m.Epoch, previous.Epoch)
	}
	for _, member := range previous.Members {
		if !slices.ContainsFunc(m.Members, member.isSame) {
			m.Former = append(m.Former, member)
		}
	}
	for _, member := range m.Members {
		if slices.ContainsFunc(m.Former, member.collides) {
			return fmt.Errorf("node %d of epoch %d reuses a retired key or ID", member.ID, m.Epoch)
		}
	}
	m.linkPolicy, err = m.original.withReplicas(keysOf(m.Members), 0)
	return err
}

func (m Member) isSame(other Member) bool { return m.key == other.key && m.blockKey == other.blockKey }

func (m Member) collides(other Member) bool {
	keys := []string{other.key.public, other.blockKey}
	return m.ID == other.ID || slices.Contains(keys, m.key.public) || slices.Contains(keys, m.blockKey)
}

func parseCosignerSet(record []byte, cluster string) (epoch uint64, members []Member, err error) {
	set, err := decodeCanonical(record, numberField, repeatedField)
	if err != nil {
		return 0, nil, err
	}
	var lastID uint64
	for _, encoded := range set[2].list {
		fields, err := decodeCanonical(encoded, numberField, bytesField, bytesField, bytesField, bytesField)
		if err != nil {
			return 0, nil, err
		}
		key, err := ParseKey(string(fields[2].bytes))
		if err != nil {
			return 0, nil, err
		}
		member := Member{ID: fields[1].number, Address: string(fields[4].bytes), key: key, blockKey: string(fields[3].bytes)}
		if member.ID <= lastID || key.kind != cosignerKey || key.nodeOf(cluster) != member.ID || len(member.blockKey) != 32 ||
			member.blockKey == key.public || slices.ContainsFunc(members, member.collides) {
			return 0, nil, fmt.Errorf("node %d is out of order, or has an invalid or repeated key", member.ID)
		}
		members, lastID = append(members, member), member.ID
	}
	if set[1].number == 0 || len(members) == 0 {
		return 0, nil, errors.New("it has no epoch or no members")
	}
	return set[1].number, members, nil
}

// Announcement returns the login record that ties a token to a public key.
func Announcement(publicKey []byte) []byte { return encode(field{}, field{bytes: publicKey}) }

// AnnouncedKey returns the public key in a login record, or nil if the record is malformed.
func AnnouncedKey(record []byte) []byte {
	fields, err := decode(record, bytesField, bytesField)
	if err != nil {
		return nil
	}
	return fields[2].bytes
}
