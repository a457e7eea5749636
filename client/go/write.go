package quorate

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// Write is one put or delete in a transaction.
type Write struct {
	Key string
	// Delete removes the key, and keeps its history. The other fields must then be empty.
	Delete bool

	// Value may be empty, and has at most 4 MiB unless the cluster was created with another limit.
	Value       []byte
	ContentType string
	Attributes  []Attribute
	// ExpiresAt, unless it is zero, is the time from which the key reads as absent.
	ExpiresAt time.Time
}

// WriteOption modifies a transaction.
type WriteOption func(*writeOptions)

type writeOptions struct {
	preconditions  []formats.Precondition
	idempotencyKey []byte
	contentType    string
	expiresAt      time.Time
	amended        map[string]bool
	marked         map[string]Authority
}

func precondition(key string, condition byte, number uint64) WriteOption {
	return func(o *writeOptions) {
		o.preconditions = append(o.preconditions, formats.Precondition{Key: key, Condition: condition, Number: number})
	}
}

// IfExists commits only if the key has a value. Like all preconditions, it may name a key that the transaction does not write.
func IfExists(key string) WriteOption { return precondition(key, formats.MustExist, 0) }

// IfAbsent commits only if the key was never written, or is deleted or expired.
func IfAbsent(key string) WriteOption { return precondition(key, formats.MustNotExist, 0) }

// IfRevision commits only if this is the key's latest revision. 0 means that the key was never written.
func IfRevision(key string, revision uint64) WriteOption {
	return precondition(key, formats.RevisionEquals, revision)
}

// IfUnmodifiedAfter commits only if the key has no write at a higher log index.
func IfUnmodifiedAfter(key string, index uint64) WriteOption {
	return precondition(key, formats.NotModifiedAfter, index)
}

// IdempotencyKey names a request with 1 to 64 bytes, so that it can be repeated after [ErrOutcomeUnknown], even by another process.
// For 14 minutes after the first call began, a repetition returns the first transaction. The client's own retries are safe without
// this option.
func IdempotencyKey(key string) WriteOption {
	return func(o *writeOptions) { o.idempotencyKey = append([]byte{}, key...) }
}

// ContentType sets the media type of each put that does not have its own.
func ContentType(mediaType string) WriteOption {
	return func(o *writeOptions) { o.contentType = mediaType }
}

// ExpiresAt sets the expiry time of each put that does not have its own.
func ExpiresAt(t time.Time) WriteOption { return func(o *writeOptions) { o.expiresAt = t } }

// Amending marks the puts of these keys as amendments: readers must not let them cancel what earlier writes of the key stated. This
// is the only way in which the role builder can write a key again. [Ledger.Versions] shows the mark.
func Amending(keys ...string) WriteOption {
	return func(o *writeOptions) {
		if o.amended == nil {
			o.amended = map[string]bool{}
		}
		for _, key := range keys {
			o.amended[key] = true
		}
	}
}

// amendmentMark ends the encoded attributes of an amendment (docs/reference/formats.md, "Seals").
const amendmentMark = "\x78\x01"

func isAmendment(contents *formats.Contents) bool {
	return contents != nil && bytes.HasSuffix(contents.Attributes, []byte(amendmentMark))
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// operation returns what the log must contain for the write, apart from its revision and previous index.
func (w *Write) operation(o *writeOptions) (formats.Write, error) {
	if w.Delete {
		if len(w.Value)+len(w.ContentType)+len(w.Attributes) > 0 || !w.ExpiresAt.IsZero() {
			return formats.Write{}, invalid("the delete of key %q has a value, attributes or an expiry time", w.Key)
		}
		return formats.Write{Operation: formats.Operation{Kind: formats.Delete, Key: w.Key}}, nil
	}
	attributes := &pb.ValueAttributes{ContentType: cmp.Or(w.ContentType, o.contentType)}
	for _, attribute := range w.Attributes {
		attributes.Attributes = append(attributes.Attributes, &pb.Attribute{Name: attribute.Name, Value: attribute.Value})
	}
	encoded, err := proto.Marshal(attributes)
	if err != nil {
		return formats.Write{}, invalid("the content type and attributes of key %q must be UTF-8", w.Key)
	}
	encoded = append(encoded, marks[o.marked[w.Key]]...)
	if o.amended[w.Key] {
		encoded = append(encoded, amendmentMark...)
	}
	contents := &formats.Contents{Salt: randomBytes(formats.SaltLen), Attributes: encoded, Value: w.Value}
	op := formats.Operation{Kind: formats.Put, Key: w.Key, ValueLen: uint32(len(w.Value)), ValueDigest: contents.Digest()}
	expiry := w.ExpiresAt
	if expiry.IsZero() {
		expiry = o.expiresAt
	}
	if !expiry.IsZero() {
		// On the wire, 0 means that the value never expires.
		op.ExpiresAt = uint64(max(expiry.UnixMicro(), 1))
	}
	return formats.Write{Operation: op, Contents: contents}, nil
}

func encodeWrites(writes []formats.Write) (encoded []*pb.Write) {
	for _, w := range writes {
		if w.Kind == formats.Delete {
			encoded = append(encoded, &pb.Write{Write: &pb.Write_Delete{Delete: &pb.Delete{Key: []byte(w.Key)}}})
			continue
		}
		encoded = append(encoded, &pb.Write{Write: &pb.Write_Put{Put: &pb.Put{
			Key: []byte(w.Key), Value: w.Contents.Value, Attributes: w.Contents.Attributes, ExpiresAt: w.ExpiresAt, Salt: w.Contents.Salt,
		}}})
	}
	return encoded
}

func encodePreconditions(preconditions []formats.Precondition) (encoded []*pb.Precondition) {
	for _, p := range preconditions {
		wire := &pb.Precondition{Key: []byte(p.Key)}
		switch p.Condition {
		case formats.MustExist:
			wire.Condition = &pb.Precondition_MustExist{MustExist: true}
		case formats.MustNotExist:
			wire.Condition = &pb.Precondition_MustNotExist{MustNotExist: true}
		case formats.RevisionEquals:
			wire.Condition = &pb.Precondition_RevisionEquals{RevisionEquals: p.Number}
		case formats.NotModifiedAfter:
			wire.Condition = &pb.Precondition_NotModifiedAfter{NotModifiedAfter: p.Number}
		}
		encoded = append(encoded, wire)
	}
	return encoded
}
