package formats

import (
	"crypto/ed25519"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"filippo.io/edwards25519"
)

const testCluster = "test.example/07070707"

// signer is a key whose seed follows from its name.
type signer struct {
	name string
	kind byte
}

var (
	systemLog = signer{testCluster + "/_system", logKey}
	external  = signer{"witness.example", cosignerKey}
)

func node(id int) signer { return signer{fmt.Sprint(testCluster, "/node/", id), cosignerKey} }

func (s signer) private() ed25519.PrivateKey {
	seed := hash([]byte(s.name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func vkey(name string, material []byte) string {
	id := hash([]byte(name+"\n"), material)
	return fmt.Sprintf("%s+%x+%s", name, id[:4], base64.StdEncoding.EncodeToString(material))
}

func (s signer) vkey() string { return vkey(s.name, append([]byte{s.kind}, s.private()[32:]...)) }

func (s signer) line(text string, time uint64) string {
	key, _ := ParseKey(s.vkey())
	signature := be.AppendUint32(nil, key.id)
	if s.kind == cosignerKey {
		signature, text = be.AppendUint64(signature, time), fmt.Sprintf("cosignature/v1\ntime %d\n%s", time, text)
	}
	return fmt.Sprintf("— %s %s\n", s.name, base64.StdEncoding.EncodeToString(append(signature, ed25519.Sign(s.private(), []byte(text))...)))
}

func noteText(size uint64, root byte) string {
	return fmt.Sprintf("%s\n%d\n%s\n", systemLog.name, size, Hash{root})
}

// signedBy cosigns at the times 1, 2, 3 and so on.
func signedBy(text string, cosigners ...signer) string {
	signed := text + "\n" + systemLog.line(text, 0)
	for i, cosigner := range cosigners {
		signed += cosigner.line(text, uint64(i+1))
	}
	return signed
}

func policyFile(rules string) []byte {
	return fmt.Appendf(nil, "# comment\nlog %s\nwitness a %s\nwitness b %s\nwitness c\t%s https://c.example\nwitness w %s\n%s",
		systemLog.vkey(), node(1).vkey(), node(2).vkey(), node(3).vkey(), external.vkey(), rules)
}

func mustParse(t *testing.T, rules string) *Policy {
	t.Helper()
	policy, err := ParsePolicy(policyFile(rules))
	ok(t, err)
	return policy
}

const majority = "group nodes 2 a b c\nquorum nodes"

func TestQuorums(t *testing.T) {
	text, withWitness := noteText(1, 0), "group nodes 2 a b c\ngroup both all nodes w\nquorum both"
	for _, test := range []struct {
		rules     string
		cosigners []signer
		// time is -1 if there is no quorum.
		time int
	}{
		{majority, []signer{node(1), node(2), node(3)}, 2},
		{majority, []signer{node(1), node(1), node(4), external}, -1},
		{majority, []signer{node(1), node(2), node(1)}, 2},
		{withWitness, []signer{node(1), node(2), node(3)}, -1},
		{withWitness, []signer{external, node(2), node(3)}, 1},
		{"quorum a", []signer{node(2), node(1)}, 2},
		{"quorum none", nil, 0},
	} {
		checkpoint, err := mustParse(t, test.rules).Certify(signedBy(text, test.cosigners...))
		if errors.Is(err, ErrNoQuorum) != (test.time < 0) || (test.time >= 0 && checkpoint.QuorumTime != uint64(test.time)) {
			t.Errorf("%+v: got %+v, %v", test, checkpoint, err)
		}
	}
	if demand := mustParse(t, withWitness).Demand(); demand.Cosigners != 3 || demand.MinWitnesses != 1 || len(demand.Witnesses) != 1 {
		t.Errorf("%+v", demand)
	}
}

func TestInvalidNotes(t *testing.T) {
	text := noteText(1, 0)
	good := signedBy(text, node(1), node(2))
	for name, signed := range map[string]string{
		"a second, invalid signature": good + node(1).line(noteText(2, 0), 1),
		"no log signature":            strings.Replace(good, systemLog.line(text, 0), "", 1),
		"a time beyond 63 bits":       good + node(3).line(text, 1<<63),
		"an extension line":           signedBy(text+"extension\n", node(1), node(2)),
		"a leading zero":              signedBy(strings.Replace(text, "\n1\n", "\n01\n", 1), node(1), node(2)),
		"an impossible size":          signedBy(noteText(1<<62+1, 0), node(1), node(2)),
		"no final newline":            strings.TrimSuffix(good, "\n"),
		"too many lines":              good + strings.Repeat(node(4).line(text, 1), 126),
	} {
		if _, err := mustParse(t, majority).Certify(signed); err == nil {
			t.Errorf("a note with %s is accepted", name)
		}
	}
}

func TestSignatureWithSmallOrderR(t *testing.T) {
	// With the nonce 0, R is the identity and s is the challenge times the secret scalar.
	private, message, r := node(1).private(), []byte("text"), edwards25519.NewIdentityPoint().Bytes()
	expanded, challenge := sha512.Sum512(private.Seed()), sha512.Sum512(slices.Concat(r, private[32:], message))
	secret, _ := new(edwards25519.Scalar).SetBytesWithClamping(expanded[:32])
	s, _ := new(edwards25519.Scalar).SetUniformBytes(challenge[:])
	signature := append(r, s.Multiply(s, secret).Bytes()...)
	if !ed25519.Verify(ed25519.PublicKey(private[32:]), message, signature) || verifyStrictly(private[32:], message, signature) {
		t.Fatal("only the standard library may accept this signature")
	}
}

func TestInvalidPolicies(t *testing.T) {
	postQuantum, err := os.ReadFile("../../../../core/tests/vectors/ml-dsa-44.txt")
	ok(t, err)
	unsupported := "witness pq " + strings.Fields(string(postQuantum))[0] + "\n"
	mustParse(t, unsupported+"group g any pq a\nquorum g")
	for rules, words := range map[string]string{
		"":                              "no quorum line",
		"quorum a\nquorum b":            "line 8",
		"group g 2 a a\nquorum g":       "already a member",
		"group g 0 a\nquorum g":         "threshold",
		"group g 2 a\nquorum g":         "threshold",
		"group none 1 a\nquorum none":   "reserved",
		"quorum later\ngroup later 1 a": "not defined",
		unsupported + "quorum pq":       "not Ed25519",

		"witness x " + vkey("alias", append([]byte{4}, node(1).private()[32:]...)):                 "occurs twice",
		"witness x " + vkey("weak", append([]byte{4}, edwards25519.NewIdentityPoint().Bytes()...)): "invalid",
		"witness x " + signer{"x", logKey}.vkey():                                                  "wrong signature type",
		"log " + signer{"other.example/08080808/a", logKey}.vkey() + "\nquorum a":                  "two clusters",
		"log " + signer{"../../07070707/a", logKey}.vkey() + "\nquorum a":                          "not a Quorate ledger",
	} {
		if _, err := ParsePolicy(policyFile(rules)); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%.40q: got %v, want %q", rules, err, words)
		}
	}
	if _, err := ParsePolicy(policyFile(majority), policyFile("group nodes 1 a b c\nquorum nodes")); err == nil {
		t.Error("policies with different quorums are combined")
	}
}

// change presents a cosigner set under a note with these cosigners.
func change(m *Membership, epoch uint64, members []int, cosigners ...int) (*Membership, error) {
	return changeWith(m, epoch, members, nil, cosigners...)
}

func changeWith(m *Membership, epoch uint64, members []int, approval []byte, cosigners ...int) (*Membership, error) {
	var encoded [][]byte
	for _, id := range members {
		blockKey := hash([]byte{byte(id)})
		encoded = append(encoded, encode(field{number: uint64(id)}, field{bytes: []byte(node(id).vkey())}, field{bytes: blockKey[:]}))
	}
	var signers []signer
	for _, id := range cosigners {
		signers = append(signers, node(id))
	}
	return m.Next(signedBy(noteText(epoch, 0), signers...), false, func(*Checkpoint) (*Contents, error) {
		return &Contents{Attributes: approval, Value: encode(field{number: epoch}, field{list: encoded})}, nil
	})
}

func TestChangesOfTheMembers(t *testing.T) {
	m, err := change(NewMembership(mustParse(t, majority)), 1, []int{1, 2}, 1, 2)
	if err != nil || m.Epoch != 0 {
		t.Fatalf("an epoch before the policy's own is not skipped: %v", err)
	}
	m, err = change(m, 2, []int{1, 2, 3}, 1, 2)
	ok(t, err)
	m, err = change(m, 3, []int{1, 2}, 1, 2)
	ok(t, err)
	for words, err := range map[string]error{
		"did not sign the next change": second(change(m, 4, []int{1, 4, 5}, 1, 3, 4, 5)),
		"did not sign its beginning":   second(change(m, 4, []int{1, 4, 5}, 1, 2)),
		"does not follow":              second(change(m, 5, []int{1, 2, 4}, 1, 2)),
		"retired":                      second(change(m, 4, []int{1, 2, 3}, 1, 2)),
		"out of order":                 second(change(m, 4, []int{2, 1}, 1, 2)),
	} {
		if err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want %q", err, words)
		}
	}
	// Two of two was a majority, and does not become "all".
	if m, err = change(m, 4, []int{1, 2, 4}, 1, 2); err != nil || m.Policy.Demand().Cosigners != 2 {
		t.Fatal(err)
	}
	if NewMembership(mustParse(t, "group x 1 a b\ngroup y all x c\nquorum y")).CanChange() {
		t.Error("replicas in two groups have no rule for new ones")
	}
	for _, test := range [][4]int{{1, 1, 3, 2}, {2, 2, 3, 3}, {3, 3, 2, 2}, {2, 3, 4, 3}, {4, 5, 7, 6}, {1, 3, 5, 3}} {
		if got := scaleThreshold(test[0], test[1], test[2]); got != test[3] {
			t.Errorf("%v: got %d", test, got)
		}
	}
}

func second[T any](_ T, err error) error { return err }

func TestWhichNotesAreEvidence(t *testing.T) {
	keys := mustParse(t, majority).Keys()
	open := func(size uint64, root byte, cosigners ...signer) *Note {
		note, err := OpenNote(signedBy(noteText(size, root), cosigners...), keys)
		ok(t, err)
		return note
	}
	trusted := open(5, 0, external, node(1))
	for kind, notes := range map[string][]*Note{
		Fork:         {open(5, 1, node(2), node(1))},
		Disagreement: {open(5, 1, node(2))},
		Rollback:     {open(3, 1, node(2), node(3), node(1))},
		// Signing an older size in the same second, or as an external witness, is no rollback.
		"": {open(5, 0, node(1)), open(3, 1, node(1)), open(3, 1, node(2), node(1)), open(3, 1, node(2), external)},
	} {
		for i, note := range notes {
			err := CompareNotes(trusted, note)
			if evidence, _ := errors.AsType[*Evidence](err); (err == nil) != (kind == "") || (err != nil && evidence.Kind != kind) {
				t.Errorf("%q %d: got %v", kind, i, err)
			}
		}
	}
}

func TestFutureDatedCosignaturesProveNoTime(t *testing.T) {
	text, policy := noteText(1, 0), mustParse(t, majority)
	for _, test := range []struct {
		times   [3]uint64
		isDated bool
		expiry  uint64
	}{
		{[3]uint64{10, 20, 1300}, true, 20},
		{[3]uint64{10, 20, 1301}, true, 10},
		{[3]uint64{10, 9000, 9000}, false, 1000},
	} {
		signed := signedBy(text)
		for i, cosigner := range []signer{node(1), node(2), node(3)} {
			signed += cosigner.line(text, test.times[i])
		}
		checkpoint, err := policy.Certify(signed)
		if err != nil {
			t.Fatal(err)
		}
		_, isDated := policy.QuorumTimeUntil(checkpoint, 1300)
		if expiry := policy.DiscountFutureTimes(checkpoint, 1000).expiryTime; isDated != test.isDated || expiry != test.expiry {
			t.Errorf("%+v: got %v, %d", test, isDated, expiry)
		}
	}
}
