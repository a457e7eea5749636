package formats

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"testing"
)

var administrator = signer{name: "administrator"}

func (s signer) publicKey() []byte {
	der, _ := x509.MarshalPKIXPublicKey(s.private().Public())
	return der
}

func (s signer) approve(origin string, epoch, node uint64) []byte {
	originHash := hash([]byte(origin))
	subject := hash([]byte("removal\n"), be.AppendUint64(nil, epoch), be.AppendUint64(nil, node))
	signature := ed25519.Sign(s.private(), slices.Concat([]byte("quorate-admin/v1\n"), originHash[:], be.AppendUint64(nil, 7), subject[:]))
	return encode(field{bytes: []byte(origin)}, field{number: 7}, field{bytes: subject[:]}, field{bytes: s.publicKey()}, field{bytes: signature})
}

func step(m *Membership, approval []byte, members ...int) (*Membership, error) {
	return changeWith(m, m.Epoch+1, members, approval, 1, 2, 3, 4, 5, 6, 7)
}

// threeOfFour returns the first epoch under such a policy.
func threeOfFour(t *testing.T) *Membership {
	id := hash(administrator.publicKey())
	rules := fmt.Sprintf("witness d %s\ngroup g 3 a b c d\nquorum g\n# quorate-administrator %x", node(4).vkey(), id[:])
	return walk(t, NewMembership(mustParse(t, rules)), 3, 1, 2, 3, 4)
}

// walk follows an unapproved change, and checks the resulting threshold.
func walk(t *testing.T, m *Membership, threshold uint32, members ...int) *Membership {
	t.Helper()
	m, err := step(m, nil, members...)
	ok(t, err)
	if got := m.Policy.Demand().Cosigners; got != threshold {
		t.Fatalf("%d of %v, want %d", got, members, threshold)
	}
	return m
}

func TestAWeakerSetNeedsAnApproval(t *testing.T) {
	m := threeOfFour(t)
	genuine := administrator.approve(systemLog.name, 1, 4)
	altered := slices.Clone(genuine)
	altered[len(altered)-9] ^= 1
	for name, err := range map[string]error{
		"none":            second(step(m, nil, 1, 2, 3)),
		"altered":         second(step(m, altered, 1, 2, 3)),
		"another key":     second(step(m, external.approve(systemLog.name, 1, 4), 1, 2, 3)),
		"another cluster": second(step(m, administrator.approve("other/_system", 1, 4), 1, 2, 3)),
		"another epoch":   second(step(m, administrator.approve(systemLog.name, 2, 4), 1, 2, 3)),
		"another node":    second(step(m, genuine, 1, 2, 4)),
		"two nodes":       second(step(m, administrator.approve(systemLog.name, 1, 3), 1, 2)),
	} {
		if !errors.Is(err, ErrWeakerSet) {
			t.Errorf("%s: %v", name, err)
		}
	}
	m, err := step(m, genuine, 1, 2, 3)
	ok(t, err)
	m = walk(t, m, 3, 1, 2, 3, 5)
	m = walk(t, m, 2, 1, 2, 5)
	m = walk(t, m, 3, 1, 2, 5, 6)
	m = walk(t, m, 4, 1, 2, 5, 6, 7)
	if _, err := step(m, nil, 1, 2, 5); !errors.Is(err, ErrWeakerSet) {
		t.Errorf("the approval outlasts the growth of the cluster: %v", err)
	}
}

func TestAReplacementAmongFourNeedsOnlyMajorities(t *testing.T) {
	m, err := change(threeOfFour(t), 2, []int{1, 2, 3, 4, 5}, 1, 2, 3)
	ok(t, err)
	m, err = change(m, 3, []int{1, 2, 3, 5}, 1, 2, 3)
	if err != nil || m.Policy.Demand().Cosigners != 3 {
		t.Fatal(err)
	}
}
