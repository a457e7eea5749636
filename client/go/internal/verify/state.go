// Package verify checks the responses of nodes under a certified checkpoint (docs/reference/formats.md, section 5). It performs no I/O.
//
// Every result comes from proven bytes. The decoded fields that nodes add for plain gRPC clients are never read.
package verify

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// Reading is the proven state of a key.
type Reading struct {
	// Write is nil if the key was never written. A put has its contents unless it has expired or was erased.
	Write   *formats.Write
	Expired bool
	// ErasedBy is the log index of the transaction that erased the value, or 0.
	ErasedBy uint64
	// ErasedInTrail reports that this transaction is in the trail's control ledger.
	ErasedInTrail bool
	// Transaction is set for the writes of a history.
	Transaction *formats.Transaction
}

// Snapshot is a ledger as of one log index.
type Snapshot struct {
	tree  formats.Tree
	state formats.State
	at    uint64

	trailErasures TrailErasures
}

// Latest returns the ledger as of the last leaf of a checkpoint.
func Latest(checkpoint *formats.Checkpoint, proof *pb.CheckpointProof) (*Snapshot, error) {
	state, err := checkpoint.State(proof.GetCommitLeaf(), proof.GetCommitPath())
	if err != nil {
		return nil, err
	}
	return &Snapshot{checkpoint.Tree, state, checkpoint.Size - 1, nil}, nil
}

// Index returns the log index of the snapshot.
func (s *Snapshot) Index() uint64 { return s.at }

// Time returns the time that decides which values have expired.
func (s *Snapshot) Time() uint64 { return s.state.Time }

// NotBefore returns the snapshot with expiry judged at another proven time, if that is later.
func (s *Snapshot) NotBefore(time uint64) *Snapshot {
	return &Snapshot{s.tree, formats.State{Root: s.state.Root, Time: max(time, s.state.Time)}, s.at, s.trailErasures}
}

// AsOf returns the ledger as of the leaf at this index, whose time decides which values have expired.
func (s *Snapshot) AsOf(index uint64, leaf []byte, path [][]byte) (*Snapshot, error) {
	if err := s.tree.CheckInclusion(index, leaf, path); err != nil {
		return nil, err
	}
	time, err := formats.LeafTime(leaf)
	if err != nil {
		return nil, err
	}
	return &Snapshot{s.tree, formats.State{Root: s.state.Root, Time: time}, index, s.trailErasures}, nil
}

// Get verifies the state of one key.
func (s *Snapshot) Get(key string, stateProof []byte, item *pb.Item) (Reading, error) {
	var latest *formats.Write
	var err error
	if len(stateProof) == 0 && item.GetSupersededBy() != nil {
		// A later write shows what came before it, so the node sends no state proof.
		latest, err = s.writeAfter(key, item.SupersededBy)
	} else {
		latest, err = s.latest(key, stateProof)
	}
	if err != nil || latest == nil {
		return Reading{}, err
	}
	return s.read(latest, item)
}

// readAll is like read for the latest writes of many keys. It omits those that had not been written yet.
func (s *Snapshot) readAll(writes []formats.Write, items []*pb.Item) ([]Reading, error) {
	byKey := make(map[string]*pb.Item, len(items))
	for _, item := range items {
		byKey[string(item.GetKey())] = item
	}
	readings := make([]Reading, 0, len(writes))
	for i := range writes {
		reading, err := s.read(&writes[i], byKey[writes[i].Key])
		if err != nil {
			return nil, err
		}
		if reading.Write != nil {
			readings = append(readings, reading)
		}
	}
	return readings, nil
}

// latest returns the key's latest write at the checkpoint, or nil.
func (s *Snapshot) latest(key string, stateProof []byte) (*formats.Write, error) {
	writes, err := s.state.Verify(formats.KeyQuery(key), stateProof)
	if err != nil || len(writes) == 0 {
		return nil, err
	}
	return &writes[0], nil
}

// read finds the write that was in force at the snapshot's index, given the key's latest write or any write after that index.
func (s *Snapshot) read(write *formats.Write, item *pb.Item) (Reading, error) {
	if write.Index > s.at {
		next, err := s.next(write, item.GetSupersededBy())
		if err != nil || next.Follows(nil) {
			return Reading{}, err
		}
		if write, _, err = writeIn(s.tree, item.GetWritten(), write.Key); err != nil {
			return Reading{}, err
		}
		if !next.Follows(write) {
			return Reading{}, errOmitted(write.Key)
		}
	}
	reading := Reading{Write: write, Expired: write.IsExpired(s.state.Time)}
	var err error
	switch content := item.GetContent(); {
	case write.Kind != formats.Put || reading.Expired:
		write.Contents = nil
	case len(content.GetSalt()) != 0:
		err = write.Reveal(new(contents(content)))
	case write.Contents == nil:
		err = s.erased(&reading, item.GetErasedBy())
	}
	return reading, err
}

// next returns the key's first write after the snapshot's index, which is either later or the write in supersededBy.
func (s *Snapshot) next(later *formats.Write, supersededBy *pb.Transaction) (*formats.Write, error) {
	if s.isNext(later) {
		return later, nil
	}
	return s.writeAfter(later.Key, supersededBy)
}

func (s *Snapshot) isNext(write *formats.Write) bool {
	return write.Index > s.at && (write.PrevIndex <= s.at || write.Follows(nil))
}

func (s *Snapshot) writeAfter(key string, supersededBy *pb.Transaction) (*formats.Write, error) {
	write, _, err := writeIn(s.tree, supersededBy, key)
	if err == nil && !s.isNext(write) {
		return nil, fmt.Errorf("transaction %d is not the first write of key %q after log index %d", write.Index, key, s.at)
	}
	return write, err
}

func errOmitted(key string) error {
	return fmt.Errorf("a write of key %q is missing from the response", key)
}

// Epoch verifies one change of the cosigner set. See [formats.Membership.Next].
func Epoch(membership *formats.Membership, proof *pb.EpochProof, exempt bool) (*formats.Membership, error) {
	return membership.Next(proof.GetCheckpoint().GetNote(), exempt, func(checkpoint *formats.Checkpoint) (*formats.Contents, error) {
		snapshot, err := Latest(checkpoint, proof.Checkpoint)
		if err != nil {
			return nil, err
		}
		reading, err := snapshot.Get(formats.CosignersKey, proof.StateProof, proof.Item)
		if err != nil {
			return nil, err
		}
		if reading.Write == nil || reading.Write.Contents == nil {
			return nil, errors.New("the proof of an epoch has no cosigner set")
		}
		return reading.Write.Contents, nil
	})
}
