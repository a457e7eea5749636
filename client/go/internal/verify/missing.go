package verify

import (
	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// TrailErasures maps puts of a rotated ledger to the log index at which the trail's control ledger erased their stand-ins.
type TrailErasures map[formats.PutID]uint64

// WithTrailErasures returns the snapshot under which these puts may lack their values. The caller must have proven each erasure.
func (s *Snapshot) WithTrailErasures(erasures TrailErasures) *Snapshot {
	return &Snapshot{s.tree, s.state, s.at, erasures}
}

// erased completes the reading of a put that has no value.
func (s *Snapshot) erased(reading *Reading, erasedBy *pb.Transaction) (err error) {
	put := reading.Write
	if at, ok := s.trailErasures[formats.PutID{Index: put.Index, Key: put.Key, Digest: put.ValueDigest}]; ok {
		reading.ErasedBy, reading.ErasedInTrail = at, true
		return nil
	}
	reading.ErasedBy, err = erasure(s.tree, put, erasedBy)
	return err
}

// MissingValues lists the puts that a response reports as erased without a transaction that erased them. The list is not verified,
// and only says which erasures to look for.
func MissingValues(response any) (missing []formats.PutID) {
	add := func(index uint64, encoded []byte, erasures []*pb.Transaction) {
		op, err := formats.ParseOperation(encoded)
		if err == nil && op.Kind == formats.Put && findErasure(erasures, &formats.Write{Index: index, Operation: op}) == nil {
			missing = append(missing, formats.PutID{Index: index, Key: op.Key, Digest: op.ValueDigest})
		}
	}
	var items []*pb.Item
	switch response := response.(type) {
	case *pb.GetResponse:
		items = append(items, response.Item)
	case *pb.GetManyResponse:
		for _, answer := range response.Answers {
			items = append(items, answer.GetItem())
		}
	case *pb.ScanResponse:
		items = response.Items
	case *pb.HistoryResponse:
		for _, write := range response.Writes {
			for _, shown := range write.GetOperations() {
				if shown.GetContent() == nil {
					add(write.GetIndex(), shown.GetOperation(), response.Erasures)
				}
			}
		}
	}
	for _, item := range items {
		if item.GetState() == pb.KeyState_KEY_STATE_ERASED && item.GetErasedBy() == nil {
			add(item.GetIndex(), item.GetOperation(), nil)
		}
	}
	return missing
}
