package quorate

import (
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// State says whether a key has a value and, if it has none, why. Each state is proven.
type State string

// The states of a key.
const (
	Present      State = "present"
	NeverWritten State = "never_written"
	Deleted      State = "deleted"
	Expired      State = "expired"
	Erased       State = "erased"
)

// Attribute is an application-defined name and value that is stored with a value.
type Attribute struct {
	Name, Value string
}

// Entry is the state of a key, or one write in its history.
type Entry struct {
	Key   string
	State State
	// Value, ContentType and Attributes are set if the state is [Present].
	Value       []byte
	ContentType string
	Attributes  []Attribute
	// Mark is the authority that the put claims with [Marking], if the state is [Present]. Without one, see [Ledger.UnmarkedAuthority].
	Mark Authority
	// Index is the log index of the write, and Revision counts the writes of the key. Both are 0 if it was never written.
	Index, Revision uint64
	// ExpiresAt is zero if the value does not expire.
	ExpiresAt time.Time
	// ErasedBy is the log index of the transaction that erased the value.
	ErasedBy uint64
	// ErasedInTrail reports that the value was erased after its ledger was rotated. ErasedBy is then a log index of the trail's
	// control ledger.
	ErasedInTrail bool
	// Time is the commit time of the write. Only [Ledger.History] sets it.
	Time time.Time
}

// Exists reports whether the key has a value, which may be empty.
func (e Entry) Exists() bool { return e.State == Present }

func newEntry(key string, reading verify.Reading) Entry {
	write := reading.Write
	if write == nil {
		return Entry{Key: key, State: NeverWritten}
	}
	entry := Entry{Key: key, Index: write.Index, Revision: write.Revision, ExpiresAt: fromMicros(write.ExpiresAt), ErasedBy: reading.ErasedBy}
	switch {
	case write.Kind == formats.Delete:
		entry.State = Deleted
	case reading.Expired:
		entry.State = Expired
	case reading.ErasedBy != 0:
		entry.State, entry.ErasedInTrail = Erased, reading.ErasedInTrail
	default:
		entry.State, entry.Value, entry.Mark = Present, write.Contents.Value, markOf(write.Contents)
		entry.ContentType, entry.Attributes = decodeAttributes(write.Contents.Attributes)
	}
	if reading.Transaction != nil {
		entry.Time = fromMicros(reading.Transaction.Time)
	}
	return entry
}

// decodeAttributes returns nothing for bytes that are not a ValueAttributes message, which a plain gRPC client can store.
func decodeAttributes(encoded []byte) (contentType string, attributes []Attribute) {
	var decoded pb.ValueAttributes
	if len(encoded) == 0 || proto.Unmarshal(encoded, &decoded) != nil {
		return "", nil
	}
	for _, attribute := range decoded.Attributes {
		attributes = append(attributes, Attribute{attribute.GetName(), attribute.GetValue()})
	}
	return decoded.ContentType, attributes
}

func fromMicros(micros uint64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(min(micros, math.MaxInt64)))
}
