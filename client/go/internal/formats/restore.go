package formats

import (
	"errors"
	"fmt"
)

// RestoreKey is the key of the restore record in the system ledger (7.4).
const RestoreKey = "acceptance"

// CertifySystem verifies a checkpoint of the system ledger. External witnesses need not follow that ledger, so the replicas alone
// also suffice: as many as the policy requires, and a majority.
func (p *Policy) CertifySystem(signed string) (*Checkpoint, error) {
	checkpoint, err := p.certifyChange(signed)
	if !errors.Is(err, ErrNoQuorum) || len(p.Replicas()) == 0 {
		return checkpoint, err
	}
	return p.OfReplicas().certifyChange(signed)
}

// OfReplicas returns the policy without its external witnesses. It requires as many replicas as before, and at least a majority.
func (p *Policy) OfReplicas() *Policy {
	replicas := p.Replicas()
	quorum := &rule{threshold: max(int(p.quorum.least(p.isReplica)), len(replicas)/2+1)}
	for _, key := range replicas {
		quorum.members = append(quorum.members, &rule{key: key})
	}
	return &Policy{Cluster: p.Cluster, logs: p.logs, witnesses: replicas, quorum: quorum}
}

// AwaitsAcceptance interprets the values of [RestoreKey], which is nil if there is none, and [CosignersKey] in one state.
func AwaitsAcceptance(cluster string, restore, cosigners []byte) (bool, error) {
	// The nodes of a restored cluster also sign the state that they inherited, which has no record of this restore yet.
	if _, _, err := parseCosignerSet(cosigners, cluster); err != nil {
		return false, fmt.Errorf("the cluster has not recorded its own members yet: %w", err)
	}
	fields, err := decode(restore, bytesField, repeatedField, numberField, numberField, numberField)
	if err != nil {
		return false, fmt.Errorf("the restore record is invalid: %w", err)
	}
	// A record that names another cluster was inherited.
	return string(fields[1].bytes) == cluster && fields[5].number == 0, nil
}
