package quorate

import (
	"bytes"
	"context"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// Authority is what a put can do beyond storing its value (docs/reference/formats.md, "Marks"). A greater one includes the lesser ones.
type Authority int

// The authorities.
const (
	// NoAuthority is that of ordinary data.
	NoAuthority Authority = iota
	// Approve can confer trust. It needs the role builder or notary.
	Approve
	// Lift can also lift a refusal. It needs the role notary.
	Lift
)

// marks has the bytes that end the encoded attributes of a put, or precede the amendment's.
var marks = map[Authority]string{Approve: "\x70\x81\x01", Lift: "\x70\x82\x01"}

// The leader ends the salt of a transaction's metadata with a stamp, which says whether the author may approve.
const ordinaryStamp, approverStamp = "qmrk\x01", "qmrk\x02"

// Marking claims an authority for the puts of these keys. The cluster rejects the transaction if its author lacks that authority.
func Marking(authority Authority, keys ...string) WriteOption {
	return func(o *writeOptions) {
		if o.marked == nil {
			o.marked = map[string]Authority{}
		}
		for _, key := range keys {
			o.marked[key] = authority
		}
	}
}

func markOf(contents *formats.Contents) Authority {
	attributes := bytes.TrimSuffix(contents.Attributes, []byte(amendmentMark))
	for authority, mark := range marks {
		if bytes.HasSuffix(attributes, []byte(mark)) {
			return authority
		}
	}
	return NoAuthority
}

// UnmarkedAuthority returns the authority of the puts without a mark in the transaction at a log index.
func (l *Ledger) UnmarkedAuthority(ctx context.Context, index uint64) (Authority, error) {
	_, tx, err := l.transaction(ctx, index, false)
	if err != nil {
		return NoAuthority, err
	}
	return unmarkedAuthority(tx.MetaSalt()), nil
}

func unmarkedAuthority(metaSalt []byte) Authority {
	switch {
	case bytes.HasSuffix(metaSalt, []byte(ordinaryStamp)):
		return NoAuthority
	case bytes.HasSuffix(metaSalt, []byte(approverStamp)):
		return Approve
	}
	// Before stamps existed, every put had full authority, and stored data keeps its meaning.
	return Lift
}
