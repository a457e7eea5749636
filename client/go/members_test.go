//go:build unix

package quorate_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	"github.com/quorate/quorate/client/go/internal/trust"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestClientFollowsToFewerSignaturesOnlyWithAnApproval(t *testing.T) {
	c := testcluster.Start(t, 2, "--open")
	c.Run("member", "remove", "2")
	c.Nodes[2].Kill()
	delete(c.Nodes, 2)
	c.Run("put", "k", "v")
	dir := filepath.Join(t.TempDir(), "trust")
	put(t, connect(t, c, quorate.WithTrustDir(dir)).DefaultLedger(), "k", "approved")

	// The first policy of a single ledger follows the change too: online, and offline with the membership file.
	first := c.Read("client/default.policy")
	put(t, connect(t, c, quorate.WithPolicy(first), quorate.WithTrustDir(t.TempDir())).DefaultLedger(), "k", "followed")
	c.Run("put", "k", "v", "--receipt", c.Path("put.tlog-proof"))
	file := c.Read(filepath.Base(must(filepath.Glob(c.Path("*.membership"))).or(t)[0]))
	receipt := c.Read("put.tlog-proof")
	wantError(t, errorOf(quorate.VerifyReceipt(receipt, first)), quorate.ErrUnverified, "missing")
	must(must(quorate.NewSigners(first, file)).or(t).VerifyReceipt(receipt)).or(t)
	unapproved, _, _ := bytes.Cut(first, []byte("# quorate-administrator"))
	wantError(t, errorOf(must(quorate.NewSigners(unapproved, file)).or(t).VerifyReceipt(receipt)), quorate.ErrUnverified, "--accept-weaker")
	renamed := bytes.ReplaceAll(receipt, []byte("/node/1 "), []byte("/node/9 "))
	wantError(t, errorOf(quorate.VerifyReceipt(renamed, first)), quorate.ErrUnknownSigners, "/node/9")

	// The proofs that this client and the command line have stored do not exempt a policy without the administrator.
	policy, _, _ := bytes.Cut(c.Read("client/_system.policy"), []byte("# quorate-administrator"))
	get := func(dir string) error {
		return errorOf(connect(t, c, quorate.WithPolicy(policy), quorate.WithTrustDir(dir)).DefaultLedger().Get(t.Context(), "k"))
	}
	for _, dir := range []string{dir, c.Path("trust")} {
		wantError(t, refusal(t, func() error { return get(dir) }), quorate.ErrUnverified, "--accept-weaker")
	}

	// Those of an earlier release do.
	origin := must(formats.ParsePolicy(policy)).or(t).Cluster + "/_system"
	ok(t, must(trust.Open(dir)).or(t).Update(t.Context(), origin, trust.Epochs, func(file []byte) ([]byte, error) {
		var stored pb.ListEpochsResponse
		ok(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(file, &stored))
		return proto.Marshal(&stored)
	}))
	ok(t, get(dir))
}
