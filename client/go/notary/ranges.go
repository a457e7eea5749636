package notary

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/purl"
)

// versionRange is some or all versions of a package. This package does not order versions, so it interprets only "all".
type versionRange struct {
	url purl.URL
	// versions is a vers string.
	versions string
	// limits has the qualifiers that limit it to a release or a stream of a distribution.
	limits string
}

var versPattern = regexp.MustCompile(`^vers:[^/]+/(.+)$`)

func (r versionRange) isAll() bool { return versPattern.FindStringSubmatch(r.versions)[1] == "*" }

// statedRange is a range that one transaction withdrew.
type statedRange struct {
	versionRange
	advisory string
	status   Verdict
	reason   string
	// modified is nil unless the range came from a feed.
	modified *uint64
	index    uint64
}

// decision is a privileged write that can lift the earlier ranges of an advisory.
type decision struct {
	// before is the log index below which it lifts every range.
	before uint64
	// An import lifts the ranges of records that are not newer than its own, except those that it lists.
	isImport bool
	modified *uint64
	listed   []versionRange
}

func (i identity) rangeKey() string { return strings.Replace(i.aliasKey(), "/name/", "/range/", 1) }

func advisoryHash(id string) Digest { return sha256.Sum256([]byte("quorate advisory v1\n" + id)) }

// checkRanges adds the withdrawals by version ranges to a complete search. It returns an [ErrCannotDecide] if a range may make the
// verdict more severe than it is known to be.
func (s *search) checkRanges(ctx context.Context) error {
	packages := slices.DeleteFunc(slices.Clone(s.identities), func(i identity) bool { return i.kind != packageKind })
	var keys []string
	for _, identity := range packages {
		keys = append(keys, identity.rangeKey())
	}
	if err := s.view.readHistories(ctx, keys); err != nil {
		return err
	}
	var undecided error
	worst := Trusted
	for _, identity := range packages {
		ranges, isDamaged, err := s.view.rangesFor(ctx, identity)
		if err != nil {
			return err
		}
		if isDamaged {
			s.withdraw(identity, VerdictError{Verdict: Invalid, Reason: "the version ranges under " + identity.rangeKey() + " cannot be read"})
		}
		for _, stated := range ranges {
			exception := fmt.Sprintf("_privileged/notary/exception/%s/%s", s.digest, advisoryHash(stated.advisory))
			isCertain := stated.isAll() && stated.limits == ""
			if _, isRead := s.view.current[exception]; isCertain && !isRead {
				if err := s.view.readCurrent(ctx, []string{exception}); err != nil {
					return err
				}
			}
			if isCertain && !s.view.current[exception].Exists() {
				s.withdraw(identity, VerdictError{Verdict: stated.status, Advisory: stated.advisory, Reason: stated.reason})
			} else if stated.status.severity() > worst.severity() {
				worst = stated.status
				undecided = fmt.Errorf("%w whether the advisory %q applies to %q, because it evaluates neither version ranges nor "+
					"exceptions; run `quorate authenticate hash:%s`", ErrCannotDecide, stated.advisory, identity, s.digest)
			}
		}
	}
	if worst.severity() > s.result().Verdict.severity() {
		return undecided
	}
	return nil
}

// rangesFor returns the ranges in force that name a package, whatever its version. isDamaged reports an erased or unreadable value,
// which may have held any range.
func (v *view) rangesFor(ctx context.Context, of identity) (ranges []statedRange, isDamaged bool, err error) {
	for _, write := range v.retractions.remaining(v.histories[of.rangeKey()]) {
		if write.State == quorate.Deleted {
			continue
		}
		added, isReadable := parseRanges(write)
		if !isReadable && !v.retractions.coversFact(erasureFact(write.Key), max(write.Index, erasedAt(write))) {
			isDamaged = true
		}
		for _, stated := range added {
			if !of.url.IsNamedBy(stated.url, !stated.isAll()) {
				continue
			}
			key := "_privileged/notary/advisory/" + advisoryHash(stated.advisory).String()
			if err := v.readHistories(ctx, []string{key}); err != nil {
				return nil, false, err
			}
			// A retraction that cannot be read may cover any lift.
			if v.retractions.hasUnreadable || !slices.ContainsFunc(v.retractions.remaining(v.histories[key]), stated.isLiftedBy) {
				ranges = append(ranges, stated)
			}
		}
	}
	return ranges, isDamaged, nil
}

func (r statedRange) isLiftedBy(write quorate.Version) bool {
	d, isReadable := parseDecision(write.Value)
	isOlder := r.modified != nil && d.modified != nil && *r.modified <= *d.modified
	isDropped := d.isImport && isOlder && !slices.Contains(d.listed, r.versionRange)
	return isReadable && r.index < write.Index && (r.index < d.before || isDropped)
}

func parseRanges(write quorate.Version) (all []statedRange, ok bool) {
	var elements []json.RawMessage
	if json.Unmarshal(write.Value, &elements) != nil || elements == nil {
		return nil, false
	}
	for _, element := range elements {
		stated := statedRange{index: write.Index}
		fields := map[string]any{"advisory": &stated.advisory, "status": &stated.status, "modified": &stated.modified, "reason": &stated.reason}
		if stated.versionRange, ok = parseRange(element); !ok || !decodeFields(element, fields, "advisory", "status") ||
			(stated.status != Untrusted && stated.status != Unsupported) {
			return nil, false
		}
		all = append(all, stated)
	}
	return all, true
}

func parseRange(value []byte) (r versionRange, ok bool) {
	var url string
	if !decodeFields(value, map[string]any{"package": &url, "versions": &r.versions}, "package", "versions") {
		return r, false
	}
	_, r.limits, _ = strings.Cut(url, "?")
	r.url, ok = purl.Parse(url)
	return r, ok && versPattern.MatchString(r.versions)
}

// parseDecision reads a decision that can lift something. A later release may restrict a lift with a field that is unknown here.
func parseDecision(value []byte) (d decision, ok bool) {
	var all map[string]json.RawMessage
	var ranges []json.RawMessage
	var lifts json.RawMessage
	fields := map[string]any{
		"advisory": new(string), "ranges": &ranges, "modified": &d.modified, "lifts": &lifts, "reason": new(string), "ecosystems": new([]string),
		"aliases": new([]string),
	}
	if json.Unmarshal(value, &all) != nil || !decodeFields(value, fields) {
		return d, false
	}
	for name := range all {
		if fields[name] == nil {
			return d, false
		}
	}
	for _, element := range ranges {
		listed, ok := parseRange(element)
		if !ok {
			return d, false
		}
		d.listed = append(d.listed, listed)
	}
	d.isImport = string(lifts) == `"imported"`
	return d, d.isImport || decodeExactly(lifts, map[string]any{"before": &d.before})
}
