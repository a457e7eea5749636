package notary

import (
	"fmt"
	"strings"
	"testing"

	quorate "github.com/quorate/quorate/client/go"
)

func TestAnErasureThroughATrailFollowsEveryWriteOfTheLedger(t *testing.T) {
	erased := quorate.Version{Entry: quorate.Entry{State: quorate.Erased, Index: 1, ErasedBy: 3}}
	later := []quorate.Version{{Entry: quorate.Entry{State: quorate.Present, Index: 5}}}
	if !wasLastValue(erased, later) {
		t.Error("a put after the erasure has replaced the value")
	}
	if erased.ErasedInTrail = true; wasLastValue(erased, later) {
		t.Error("a log index of the control ledger is compared with one of the rotated ledger")
	}
}

func TestAnAliasEntryWithTooManyIdentitiesIsDamaged(t *testing.T) {
	listing := func(index uint64, first, count int) quorate.Version {
		var names []string
		for i := range count {
			names = append(names, fmt.Sprintf(`"pkg:a/%x"`, first+i))
		}
		value := fmt.Appendf(nil, `{"refers_to":[],"known_as":[%s]}`, strings.Join(names, ","))
		return quorate.Version{Entry: quorate.Entry{State: quorate.Present, Index: index, Value: value, Mark: quorate.Lift}}
	}
	// The names of the two fields count as strings of a value.
	longest := listing(1, 0, maxIdentities-2)
	for name, test := range map[string]struct {
		history []quorate.Version
		kept    int
	}{
		"at both limits": {[]quorate.Version{longest, listing(2, maxIdentities, 2)}, maxIdentities},
		"in total":       {[]quorate.Version{longest, listing(2, maxIdentities, 3)}, 0},
		"in one value":   {[]quorate.Version{listing(1, 0, maxIdentities-1)}, 0},
	} {
		if state := newAliasState("key", test.history, &retractions{}); state.count() != test.kept || state.isDamaged != (test.kept == 0) {
			t.Errorf("%s: %d identities remain, and isDamaged is %t", name, state.count(), state.isDamaged)
		}
	}
}

func TestASearchThatTakesTooManyStepsIsAbandoned(t *testing.T) {
	// All versions of a package share one entry, so the search compares each of them with each.
	var versions []identity
	v := newView(nil)
	for i := range 100 {
		versions = append(versions, parsePackage(fmt.Sprint("pkg:npm/a@", i))...)
		v.records[versions[i].key] = &recordState{status: Unknown}
	}
	v.records[Digest{}] = &recordState{status: Trusted, links: versions}
	v.aliases[digestIdentity(Digest{}).aliasKey()] = &aliasState{}
	v.aliases[versions[0].aliasKey()] = &aliasState{aliases: aliases{RefersTo: versions}}
	v.room = 100*identitySize + 100*100*stepSize
	if _, err := v.judge(t.Context(), Digest{}); err != nil {
		t.Fatal(err)
	}
	v.room--
	if _, err := v.judge(t.Context(), Digest{}); err != errTooLarge {
		t.Fatal(err)
	}
}
