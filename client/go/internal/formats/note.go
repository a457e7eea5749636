package formats

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"

	"filippo.io/edwards25519"
	"golang.org/x/mod/sumdb/note"
)

// The signature types that this package verifies (3.1). Keys of other types are parsed, but their signatures never count.
const (
	logKey      = 1
	cosignerKey = 4
)

// Key is the public key of a log or a cosigner. Equal keys compare equal.
type Key struct {
	name   string
	id     uint32
	kind   byte
	public string
}

// ParseKey decodes a vkey (3.1).
func ParseKey(vkey string) (Key, error) {
	name, rest, _ := strings.Cut(vkey, "+")
	id, encoded, _ := strings.Cut(rest, "+")
	material, ok := parseBase64(encoded)
	isForbidden := func(r rune) bool { return r < ' ' || unicode.IsSpace(r) }
	if !ok || len(material) < 2 || name == "" || strings.ContainsFunc(name, isForbidden) {
		return Key{}, fmt.Errorf("%q is not a verifier key", vkey)
	}
	sum := hash([]byte(name+"\n"), material)
	key := Key{name, be.Uint32(sum[:]), material[0], string(material[1:])}
	isEd25519 := key.kind == logKey || key.kind == cosignerKey
	if isEd25519 && (id != hex.EncodeToString(sum[:4]) || !isStrictPoint(material[1:])) {
		return Key{}, fmt.Errorf("the key of %q is damaged or invalid", name)
	}
	return key, nil
}

// Name implements [note.Verifier].
func (k Key) Name() string { return k.name }

// KeyHash implements [note.Verifier].
func (k Key) KeyHash() uint32 { return k.id }

// Verify implements [note.Verifier].
func (k Key) Verify(text, signature []byte) bool {
	if k.kind == cosignerKey {
		if len(signature) < 8 || be.Uint64(signature) > math.MaxInt64 {
			return false
		}
		text, signature = fmt.Appendf(nil, "cosignature/v1\ntime %d\n%s", be.Uint64(signature), text), signature[8:]
	}
	return verifyStrictly([]byte(k.public), text, signature)
}

// nodeOf returns the ID of the node of this cluster for which the key is named, or 0.
func (k Key) nodeOf(cluster string) uint64 {
	text, isNode := strings.CutPrefix(k.name, cluster+"/node/")
	if id, ok := parseDecimal(text); isNode && ok {
		return id
	}
	return 0
}

// verifyStrictly adds the check of R that crypto/ed25519 omits. The public key must have passed isStrictPoint.
func verifyStrictly(public, message, signature []byte) bool {
	return ed25519.Verify(public, message, signature) && isStrictPoint(signature[:32])
}

// isStrictPoint reports whether a point is canonically encoded and does not have small order.
func isStrictPoint(encoded []byte) bool {
	point, err := new(edwards25519.Point).SetBytes(encoded)
	return err == nil && bytes.Equal(point.Bytes(), encoded) &&
		point.MultByCofactor(point).Equal(edwards25519.NewIdentityPoint()) == 0
}

// Note is a checkpoint whose signatures by known keys are valid (3.2). It need not satisfy a policy.
type Note struct {
	Origin string
	Tree
	// Signed is the complete note, with all its signature lines.
	Signed string

	text         string
	signedByLog  bool
	cosignatures []cosignature
}

type cosignature struct {
	key  Key
	time uint64
	line string
}

// OpenNote verifies every signature of a note that one of the keys has made.
func OpenNote(signed string, keys []Key) (*Note, error) {
	n, lines, err := splitNote(signed)
	if err != nil {
		return nil, err
	}
	// note.Open ignores a second signature by the same key. The format requires both to be valid, so each line is opened separately.
	for line := range strings.Lines(lines) {
		opened, err := note.Open([]byte(n.text+"\n"+line), keyList(keys))
		if _, isUnknown := errors.AsType[*note.UnverifiedNoteError](err); isUnknown {
			continue
		}
		if err != nil {
			return nil, err
		}
		signature, ok := parseBase64(opened.Sigs[0].Base64)
		if !ok {
			return nil, errors.New("a signature is not canonical base64")
		}
		key, _ := keyList(keys).find(opened.Sigs[0].Name, opened.Sigs[0].Hash)
		if key.kind == logKey {
			n.signedByLog = n.signedByLog || key.name == n.Origin
		} else {
			n.addCosignature(cosignature{key, be.Uint64(signature[4:]), line})
		}
	}
	return n, nil
}

func splitNote(signed string) (n *Note, signatures string, err error) {
	parts := strings.SplitN(signed, "\n", 5)
	if len(signed) > 1<<20 || len(parts) != 5 || parts[0] == "" || parts[3] != "" || parts[4] == "" ||
		strings.Count(parts[4], "\n") > 128 {
		return nil, "", errors.New("the checkpoint is not a signed note")
	}
	size, sizeOK := parseDecimal(parts[1])
	root, rootOK := parseBase64(parts[2])
	if !sizeOK || size == 0 || size > maxSize || !rootOK || len(root) != len(Hash{}) {
		return nil, "", errors.New("the checkpoint has an invalid size or root")
	}
	text := signed[:len(signed)-len(parts[4])-1]
	return &Note{Origin: parts[0], Tree: Tree{size, Hash(root)}, Signed: signed, text: text}, parts[4], nil
}

// IsSigned reports whether a known key has signed the note.
func (n *Note) IsSigned() bool { return n.signedByLog || len(n.cosignatures) > 0 }

func (n *Note) addCosignature(added cosignature) {
	i := slices.IndexFunc(n.cosignatures, func(c cosignature) bool { return c.key == added.key })
	if i < 0 {
		n.cosignatures = append(n.cosignatures, added)
	} else if added.time > n.cosignatures[i].time {
		n.cosignatures[i] = added
	}
}

func (n *Note) cosignatureOf(key Key) (cosignature, bool) {
	for _, c := range n.cosignatures {
		if c.key == key {
			return c, true
		}
	}
	return cosignature{}, false
}

// keyList implements [note.Verifiers].
type keyList []Key

func (keys keyList) find(name string, id uint32) (Key, bool) {
	for _, key := range keys {
		if key.id == id && key.name == name && (key.kind == logKey || key.kind == cosignerKey) {
			return key, true
		}
	}
	return Key{}, false
}

func (keys keyList) Verifier(name string, id uint32) (note.Verifier, error) {
	if key, ok := keys.find(name, id); ok {
		return key, nil
	}
	return nil, &note.UnknownVerifierError{Name: name, KeyHash: id}
}
