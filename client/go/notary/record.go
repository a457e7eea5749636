package notary

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Record is what a ledger says about an artifact. The ledger proves that a writer stated it, not that it is true.
type Record struct {
	Name string
	// Kind is "file", "hash", "image", "git" or a kind that another tool defines.
	Kind string
	// Size is 0 if it is unknown, as in the records of immudb_wrapper.
	Size uint64
	// Signer is only a claim. Use [WrittenBy] or [SignedBy] to require an authenticated one.
	Signer   string
	Metadata map[string]any
	// Index is the log index of the transaction that wrote the record.
	Index uint64

	status Verdict
	// value is the record as it is stored.
	value []byte
	// inherited has the names of the metadata that was copied from the previous record, and remains the claim of its writer.
	inherited    stringList
	otherDigests []string
	// isUnreadPackage reports that the writer hashed an archive, but could not read which package it is.
	isUnreadPackage bool
}

// stringList rejects null as an element, as the other clients do.
type stringList []string

func (l *stringList) UnmarshalJSON(value []byte) error {
	var texts []*string
	if err := json.Unmarshal(value, &texts); err != nil {
		return err
	}
	for _, text := range texts {
		if text == nil {
			return errors.New("null is not a string")
		}
		*l = append(*l, *text)
	}
	return nil
}

// decodeFields decodes the named fields of a JSON object, and reports whether that succeeded and the required ones are present.
// json.Unmarshal would accept a name that is repeated or in another case, and so could read "trusted" where other clients do not.
func decodeFields(value []byte, fields map[string]any, required ...string) bool {
	decoder := json.NewDecoder(bytes.NewReader(value))
	if start, _ := decoder.Token(); start != json.Delim('{') || !json.Valid(value) {
		return false
	}
	seen := map[string]bool{}
	for decoder.More() {
		start := decoder.InputOffset()
		token, _ := decoder.Token()
		var raw json.RawMessage
		if !isPortable(value[start:decoder.InputOffset()]) || decoder.Decode(&raw) != nil {
			return false
		}
		name, _ := token.(string)
		if target, isKnown := fields[name]; isKnown {
			if seen[name] || string(raw) == "null" || !isPortable(raw) || json.Unmarshal(raw, target) != nil {
				return false
			}
			seen[name] = true
		}
	}
	return !slices.ContainsFunc(required, func(name string) bool { return !seen[name] })
}

// maxFieldDepth is the deepest nesting that the other clients read in a field.
const maxFieldDepth = 126

var (
	stringOrNonFinite = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN|-?Infinity`)
	// This matches a surrogate pair, a lone surrogate, or the beginning of any other escape.
	escape = regexp.MustCompile(`\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|\\u(?i:d[89a-f][0-9a-f]{2})|\\.`)
)

// isPortable reports whether the other clients can read the name or the value of a field. encoding/json also accepts invalid
// UTF-8, lone surrogates and deeper nesting.
func isPortable(raw []byte) bool {
	depth := 0
	for _, b := range stringOrNonFinite.ReplaceAll(raw, nil) {
		switch b {
		case '[', '{':
			if depth++; depth > maxFieldDepth {
				return false
			}
		case ']', '}':
			depth--
		}
	}
	return utf8.Valid(raw) && bytes.Equal(raw, withoutLoneSurrogates(raw))
}

// maxDecodedDepth is the deepest nesting that encoding/json reads. The other clients skip an unknown field of any depth.
const maxDecodedDepth = 10_000

var positionalFields = regexp.MustCompile(`^\s*\[\s*["\[]`)

// isAmbiguous reports whether the other clients may be able to read a record or an alias entry that this package cannot read. They
// also accept the fields as an array, and a status as an object. No client writes these forms.
func isAmbiguous(value []byte) bool {
	hasObjectStatus := decodeFields(withoutPythonisms(value), map[string]any{"Status": &struct{}{}}, "Status")
	mayBeTooDeep := bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) > maxDecodedDepth
	return positionalFields.Match(value) || hasObjectStatus || mayBeTooDeep
}

// withoutPythonisms converts what Python's json module writes to JSON. That is always UTF-8.
func withoutPythonisms(value []byte) []byte {
	if !utf8.Valid(value) {
		return value
	}
	return withoutLoneSurrogates(withoutNonFinite(value))
}

// withoutLoneSurrogates replaces the escapes that Python's json module writes for a file name that is not UTF-8.
func withoutLoneSurrogates(value []byte) []byte {
	return escape.ReplaceAllFunc(value, func(match []byte) []byte {
		if replacement := []byte(`\ufffd`); len(match) == len(replacement) {
			return replacement
		}
		return match
	})
}

// withoutNonFinite replaces the numbers that Python's json module writes, and that JSON does not have.
func withoutNonFinite(value []byte) []byte {
	return stringOrNonFinite.ReplaceAllFunc(value, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}
		return []byte("null")
	})
}

// otherDigest matches a SHA-1, a SHA-384 or a SHA-512.
var otherDigest = regexp.MustCompile(`^(?:[0-9a-f]{40}|[0-9a-f]{96}|[0-9a-f]{128})$`)

const maxOtherDigests = 3

// parseRecord returns nil unless the value is a record of this digest.
func parseRecord(digest Digest, value []byte) *Record {
	// The records of immudb_wrapper have no status: being recorded means being trusted.
	r := &Record{status: Trusted, value: value}
	var hash string
	var size json.RawMessage
	var digests stringList
	fields := map[string]any{
		"Name": &r.Name, "Kind": &r.Kind, "Size": &size, "Hash": &hash, "Signer": &r.Signer, "Metadata": &r.Metadata, "Status": &r.status,
		"Digests": &digests, "Inherited": &r.inherited,
	}
	value = withoutPythonisms(value)
	if !decodeFields(value, fields, "Name", "Kind", "Size", "Hash") || hash != digest.String() ||
		(size[0] != '"' && json.Unmarshal(size, &r.Size) != nil) || !slices.Contains([]Verdict{Trusted, Untrusted, Unsupported}, r.status) {
		return nil
	}
	r.otherDigests = slices.DeleteFunc(digests[:min(len(digests), maxOtherDigests)], func(hex string) bool { return !otherDigest.MatchString(hex) })
	// The other clients ignore this field, so a malformed one does not make the record invalid.
	if len(r.otherDigests) > 0 && !decodeFields(value, map[string]any{"UnreadPackage": &r.isUnreadPackage}) {
		r.isUnreadPackage = true
	}
	return r
}

// withoutInherited returns what the writer of the record states itself.
func (r *Record) withoutInherited() *Record {
	own := *r
	own.Metadata, own.inherited = maps.Clone(r.Metadata), nil
	for _, name := range r.inherited {
		delete(own.Metadata, name)
	}
	return &own
}

func (r *Record) text(name string) string {
	if r == nil {
		return ""
	}
	text, _ := r.Metadata[name].(string)
	return text
}

// sbom is the location of an SBOM in the ledger.
type sbom struct {
	digest Digest
	size   uint64
}

const maxSBOMSize = 256 << 20

// sboms returns the SBOMs that the record names: sbom.sha256 and sbom.size, then sbom.2.sha256 and so on.
func (r *Record) sboms() (all []sbom) {
	for prefix := "sbom."; r != nil; prefix = fmt.Sprintf("sbom.%d.", len(all)+1) {
		digest, ok := fromHex(r.text(prefix + "sha256"))
		size, err := strconv.ParseUint(strings.TrimPrefix(r.text(prefix+"size"), "+"), 10, 64)
		if !ok || err != nil || size > maxSBOMSize {
			break
		}
		all = append(all, sbom{digest, size})
	}
	return all
}

// wrapperKey returns the key of the second record that the Python package writes for a commit, if there is one.
func (r *Record) wrapperKey() []identity {
	if r == nil || r.Kind != "git" {
		return nil
	}
	return parseDigestIdentity(r.text("git.record"))
}

// identities returns the other identities that a record states. They can only withdraw trust.
func (r *Record) identities(digest Digest) (all []identity) {
	if r == nil {
		return nil
	}
	names := append(parsePackage(r.Name), parsePackage(r.text("status.name"))...)
	if i := slices.IndexFunc(names, func(name identity) bool { return name.key == digest }); i >= 0 {
		all = append(all, names[i])
	}
	all = slices.Concat(all, parsePackage(r.text("purl")), r.wrapperKey())
	if release := r.text("quorate.release"); release != "" {
		all = append(all, parsePackage("pkg:release/"+release)...)
	}
	if digits, ok := strings.CutPrefix(r.text("image.manifest"), "sha256:"); ok {
		all = append(all, parseDigestIdentity(digits)...)
	}
	commit, ok := r.Metadata["git.commit"]
	if nested, _ := r.Metadata["git"].(map[string]any); !ok {
		commit = nested["Commit"]
	}
	if id, _ := commit.(string); r.Kind == "git" {
		all = append(all, parseCommit(id)...)
	}
	return all
}

// aliases is an alias entry. It only points to records, and holds no status.
type aliases struct {
	// RefersTo has the records of the artifacts that an identity can stand for, such as the images of an index.
	RefersTo identityList `json:"refers_to"`
	// KnownAs has the artifact's stored aliases, oldest first.
	KnownAs identityList `json:"known_as"`
	// Restated has those of RefersTo that this write states although the previous value had them.
	Restated identityList `json:"restated,omitempty"`
}

// An entry that has listed more identities than this is unreadable.
const maxIdentities = 65_536

func (a aliases) count() int { return len(a.RefersTo) + len(a.KnownAs) }

// parseAliases returns an empty entry and false if the value is unreadable.
func parseAliases(value []byte) (entry aliases, ok bool) {
	fields := map[string]any{"refers_to": &entry.RefersTo, "known_as": &entry.KnownAs, "restated": &entry.Restated}
	// The other clients count the strings of a value in this way, before they decode it.
	if bytes.Count(value, []byte(`"`)) > 2*maxIdentities || !decodeFields(value, fields, "refers_to", "known_as") {
		return aliases{}, false
	}
	return entry, true
}

type identityList []identity

// MarshalJSON writes an empty list where the default would be null.
func (l identityList) MarshalJSON() ([]byte, error) { return json.Marshal(append([]identity{}, l...)) }

func (l *identityList) UnmarshalJSON(value []byte) error {
	var texts stringList
	if err := json.Unmarshal(value, &texts); err != nil {
		return err
	}
	for _, text := range texts {
		parsed, err := parseIdentity(text)
		if err != nil {
			return err
		}
		*l = append(*l, parsed)
	}
	return nil
}
