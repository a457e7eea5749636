package formats

import "bytes"

// Precondition is a precondition as a signed request covers it (1.8).
type Precondition struct {
	Key string
	// Condition is one of the constants below, and Number is its value.
	Condition byte
	Number    uint64
}

// The conditions, with their field numbers (1.7).
const (
	MustExist        = 2
	MustNotExist     = 3
	RevisionEquals   = 4
	NotModifiedAfter = 5
)

// Request is what an author signs. Only the signature of a signing key covers Author (1.8).
type Request struct {
	Origin, Author string
	IdempotencyKey []byte
	NotAfter       uint64
	// Writes needs no revisions or previous indexes, which only the cluster knows.
	Writes        []Write
	Preconditions []Precondition
}

// Message returns the bytes that a signing key signs.
func (r *Request) Message() []byte {
	return signedMessage(r.Origin, r.Author, RequestID(r.Author, r.IdempotencyKey), r.NotAfter, r.preconditionsDigest(), r.writeDigests())
}

func (r *Request) preconditionsDigest() Hash {
	preconditions := []byte{8}
	for _, p := range r.Preconditions {
		key := hash([]byte(p.Key))
		preconditions = append(be.AppendUint64(append(preconditions, p.Condition), p.Number), key[:]...)
	}
	return hash(preconditions)
}

func (r *Request) writeDigests() (writes []byte) {
	for i := range r.Writes {
		writes = append(writes, r.Writes[i].signedDigest()...)
	}
	return writes
}

func signedMessage(origin, author string, request Hash, notAfter uint64, preconditions Hash, writes []byte) []byte {
	originHash, authorHash, writesHash := hash([]byte(origin)), hash([]byte(author)), hash(writes)
	return bytes.Join([][]byte{
		[]byte("quorate-request/v1\n"), originHash[:], authorHash[:], request[:], be.AppendUint64(nil, notAfter),
		preconditions[:], writesHash[:],
	}, nil)
}

func (o *Operation) signedDigest() []byte {
	number := o.ExpiresAt
	if o.Kind == Erase {
		number = o.Revision
	}
	digest := hash([]byte{7, o.Kind}, be.AppendUint64(nil, number), o.ValueDigest[:], []byte(o.Key))
	return digest[:]
}
