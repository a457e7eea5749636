package notary

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

const (
	// While this key exists, the ledger lifts an untrust only on request.
	explicitRetrustKey = "notary/explicit-retrust"
	// Beyond this number, the oldest stored aliases of an artifact are dropped, unless they are withdrawn.
	maxStoredAliases = 256
	// One of the conflicting writers succeeds in each round, so this is also how many can be served at once.
	maxConflicts = 256
)

// ErrRetrustRequired means that nothing was written, because the ledger lifts an untrust only with [Retrust].
var ErrRetrustRequired = errors.New("the ledger requires an explicit retrust")

// Artifact is what [Notarize] records. Only the digest is required.
type Artifact struct {
	Digest Digest
	Name   string
	Size   uint64
	// Signer is a claim, which nothing checks.
	Signer string
	// Metadata may have the key "purl". The artifact then fails if that package URL is untrusted.
	Metadata map[string]string
}

// Notarized is the result of [Notarize].
type Notarized struct {
	*quorate.Committed
	// LiftedUntrust reports that the record replaced an untrust. It is always false for a principal that may not read the ledger.
	LiftedUntrust bool
}

// Option modifies [Notarize].
type Option func(*options)

type options struct{ retrust bool }

// Retrust lifts an untrust deliberately, like `quorate notarize --retrust`.
func Retrust() Option { return func(o *options) { o.retrust = true } }

// Notarize records an artifact as trusted, replacing any earlier status. [Authenticate] still refuses the artifact if another of
// its identities is untrusted.
func Notarize(ctx context.Context, ledger *quorate.Ledger, artifact Artifact, opts ...Option) (*Notarized, error) {
	var o options
	for _, apply := range opts {
		apply(&o)
	}
	if artifact.Digest == (Digest{}) {
		return nil, fmt.Errorf("%w: the artifact has no digest", quorate.ErrInvalidArgument)
	}
	record := artifact.encode()
	for conflicts := 0; ; conflicts++ {
		v := view{}
		err := v.read(ctx, ledger, []string{explicitRetrustKey, artifact.Digest.String(), digestIdentity(artifact.Digest).aliasKey()})
		if errors.Is(err, quorate.ErrDenied) {
			return notarizeUnread(ctx, ledger, artifact.Digest, record)
		}
		if err != nil {
			return nil, err
		}
		notarized, err := v.notarize(ctx, ledger, artifact.Digest, record, o.retrust)
		if !errors.Is(err, quorate.ErrPreconditionFailed) || conflicts == maxConflicts {
			return notarized, err
		}
	}
}

func (a Artifact) encode() []byte {
	kind, metadata := "file", map[string]string{}
	if a.Name == "" {
		kind = "hash"
	}
	maps.Copy(metadata, a.Metadata)
	return encode(struct {
		Name, Kind   string
		Size         uint64
		Hash, Signer string
		Metadata     map[string]string
		Status       Verdict
	}{cmp.Or(a.Name, a.Digest.String()), kind, a.Size, a.Digest.String(), a.Signer, metadata, Trusted})
}

// encode is for values that consist of strings and integers, which always have an encoding.
func encode(value any) []byte {
	encoded, _ := json.Marshal(value)
	return encoded
}

var asJSON = quorate.ContentType("application/json")

// notarizeUnread is for the role writer, which cannot look for an untrust, but can test the ledger's setting with a precondition.
func notarizeUnread(ctx context.Context, ledger *quorate.Ledger, digest Digest, record []byte) (*Notarized, error) {
	committed, err := ledger.Put(ctx, digest.String(), record, asJSON, quorate.IfAbsent(explicitRetrustKey))
	if errors.Is(err, quorate.ErrPreconditionFailed) {
		return nil, fmt.Errorf("%w, and this principal may not read it to check for an untrust; it needs the role notary", ErrRetrustRequired)
	}
	if err != nil {
		return nil, err
	}
	return &Notarized{Committed: committed}, nil
}

// notarize commits only if its keys are unchanged since they were read, so that it never overwrites a concurrent untrust unnoticed.
func (v view) notarize(ctx context.Context, ledger *quorate.Ledger, digest Digest, record []byte, retrust bool) (*Notarized, error) {
	s, err := v.judge(ctx, ledger, digest)
	if err != nil {
		return nil, err
	}
	setting := v[explicitRetrustKey]
	if verdict, _ := s.result(s.own); verdict.isUntrusted() && !retrust && (setting.Exists() || setting.State == quorate.Erased) {
		return nil, fmt.Errorf("%w: sha256:%s has the verdict %s", ErrRetrustRequired, digest, verdict)
	}
	var writes []quorate.Write
	opts := []quorate.WriteOption{asJSON}
	planned := s.plan(record, retrust)
	for _, key := range slices.Sorted(maps.Keys(planned)) {
		writes, opts = append(writes, quorate.Write{Key: key, Value: planned[key]}), append(opts, quorate.IfRevision(key, v[key].Revision))
	}
	committed, err := ledger.Commit(ctx, writes, opts...)
	if err != nil {
		return nil, err
	}
	return &Notarized{committed, s.own.isUntrusted()}, nil
}

// plan returns the values to write by key, and applies them to the view. The identities that the previous record stated remain
// stored aliases.
func (s *search) plan(record []byte, retrust bool) map[string][]byte {
	planned := map[string][]byte{}
	put := func(key string, value []byte) {
		entry := quorate.Entry{State: quorate.Present, Value: value, Revision: s.view[key].Revision}
		planned[key], s.view[key] = value, stored{entry, entry}
	}
	if retrust {
		for _, key := range s.damaged {
			put(key, encode(aliases{}))
		}
	}
	put(s.digest.String(), record)

	own, reader := digestIdentity(s.digest), s.view.newSearch(s.digest)
	entry := reader.readAliases(own)
	// An unreadable entry already fails everything that it could point to.
	if len(reader.damaged) > 0 {
		return planned
	}
	// One request never overrides two decisions: withdrawn aliases are dropped only if the record has no untrust to lift.
	knownAs := s.keptAliases(entry.KnownAs, parseRecord(s.digest, record), retrust && !s.own.isUntrusted())
	if !slices.Equal(knownAs, entry.KnownAs) {
		put(own.aliasKey(), encode(aliases{entry.RefersTo, knownAs}))
	}
	return planned
}

func (s *search) keptAliases(knownAs []identity, record *Record, dropsWithdrawn bool) (kept []identity) {
	isWithdrawn := func(alias identity) bool {
		alone := s.view.newSearch(s.digest)
		alone.check(alias)
		return alone.withdrawal != Trusted
	}
	stated := record.identities(s.digest)
	for _, alias := range slices.Concat(knownAs, s.record.identities(s.digest)) {
		if !slices.Contains(kept, alias) && !slices.Contains(stated, alias) && !(dropsWithdrawn && isWithdrawn(alias)) {
			kept = append(kept, alias)
		}
	}
	for i := 0; i < len(kept) && len(kept) > maxStoredAliases; {
		if isWithdrawn(kept[i]) {
			i++
		} else {
			kept = slices.Delete(kept, i, i+1)
		}
	}
	return kept
}
