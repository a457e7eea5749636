package notary

import (
	"bytes"
	"fmt"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// maxMemory limits what one call holds from a ledger, because builders choose how much there is to read. Only tests change it.
var maxMemory = 256 << 20

var errTooLarge = fmt.Errorf("%w, because what the ledger holds about the artifact would take more than %d MiB of memory; run "+
	"`quorate authenticate`, or remove what does not belong there with `quorate retract`", ErrCannotDecide, maxMemory>>20)

// These are upper estimates, in bytes, which include the maps and copies that a verdict makes.
const (
	entrySize    = 1024
	identitySize = 512
	objectSize   = 512
	elementSize  = 192
	// Following an alias takes time instead of memory. Entries can be arranged so that the number of steps is quadratic.
	stepSize = 16
)

// allowance is the number of bytes that remain.
type allowance int

// take leaves the allowance unchanged if it fails.
func (a *allowance) take(size int) error {
	if size > int(*a) {
		return errTooLarge
	}
	*a -= allowance(size)
	return nil
}

// hold counts an entry. It drops the attributes, which no rule reads.
func (a *allowance) hold(entry *quorate.Entry) error {
	entry.ContentType, entry.Attributes = "", nil
	return a.take(entrySize + len(entry.Value))
}

// decodedSize bounds what decoding a value adds to its length. That can be sixty times as much, so it must be counted beforehand.
func decodedSize(key string, value []byte) int {
	// An alias entry is counted by its distinct identities, and only a notary can write the other values that are decoded.
	if _, isRecord := fromHex(key); !isRecord && !strings.HasPrefix(key, "notary/range/") {
		return len(value)
	}
	elements := bytes.Count(value, []byte(",")) + bytes.Count(value, []byte("["))
	return 2*len(value) + elementSize*elements + objectSize*bytes.Count(value, []byte("{"))
}
