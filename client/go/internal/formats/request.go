package formats

import (
	"bytes"
	"encoding/hex"
	"fmt"
)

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

// Request is what the holder of a signing key signs (1.8).
type Request struct {
	Origin, Author string
	IdempotencyKey []byte
	NotAfter       uint64
	// Writes needs no revisions or previous indexes, which only the cluster knows.
	Writes        []Write
	Preconditions []Precondition
}

// Message returns the bytes to sign.
func (r *Request) Message() []byte {
	preconditions := []byte{8}
	for _, p := range r.Preconditions {
		key := hash([]byte(p.Key))
		preconditions = append(be.AppendUint64(append(preconditions, p.Condition), p.Number), key[:]...)
	}
	var writes []byte
	for i := range r.Writes {
		writes = append(writes, r.Writes[i].signedDigest()...)
	}
	return signedMessage(r.Origin, r.Author, RequestID(r.Author, r.IdempotencyKey), r.NotAfter, hash(preconditions), writes)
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

// ed25519KeyInfo precedes an Ed25519 public key in the DER of a SubjectPublicKeyInfo.
var ed25519KeyInfo = []byte{0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00}

// Signer verifies the author's signature on a transaction of this ledger, and returns the ID of the signing key. The ID is empty if
// the transaction is not signed.
func (t *Transaction) Signer(ledger string) (string, error) {
	if len(t.signature) == 0 {
		return "", nil
	}
	forged := fmt.Errorf("transaction %d has an invalid signature of its author", t.Index)
	fields, err := decode(t.signature, bytesField, bytesField, bytesField, bytesField, bytesField)
	if err != nil {
		return "", forged
	}
	origin, preconditions, writes, public := string(fields[1].bytes), fields[2].bytes, fields[3].bytes, fields[4].bytes
	const size = len(Hash{})
	if _, name := SplitOrigin(origin); name != ledger || len(preconditions) != size || len(writes) != size*int(t.OpCount) {
		return "", forged
	}
	for i := range t.Operations {
		if !bytes.HasPrefix(writes[size*int(t.proof.Operations[i].Position):], t.Operations[i].signedDigest()) {
			return "", forged
		}
	}
	message := signedMessage(origin, t.Author, t.RequestID, t.NotAfter, Hash(preconditions), writes)
	if !isStrictPoint(public) || !verifyStrictly(public, message, fields[5].bytes) {
		return "", forged
	}
	id := hash(ed25519KeyInfo, public)
	return hex.EncodeToString(id[:]), nil
}
