package quorate_test

import (
	"strings"
	"testing"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// withoutSubmissions keeps a client's evidence from the cluster.
var withoutSubmissions = intercept(func(request, _ any, invoke func() error) error {
	if _, isSubmission := request.(*pb.SubmitEvidenceRequest); isSubmission {
		return nil
	}
	return invoke()
})

func TestConvictedNodeNoLongerCounts(t *testing.T) {
	c := testcluster.Start(t, 3, "--open")
	dir := t.TempDir() + "/trust"
	store := quorate.WithTrustDir(dir)
	put(t, connect(t, c).DefaultLedger(), "k", "before")
	c.Run("checkpoint", "--min-cosigners", "3", "--trust-dir", dir)

	// This liar signs true checkpoints with the keys of nodes 2 and 3 only.
	signedByTwo := startLiar(t, c, "removed-cosigner", c.Nodes[2], c.Nodes[3])
	must(connect(t, c, signedByTwo).DefaultLedger().Get(t.Context(), "k")).or(t)

	forger := quorate.WithEndpoints(runLiar(t, c, "forged-root", c.Nodes[3]))
	wantEvidence(t, c, refusal(t, func() error { return errorOf(connect(t, c, store, forger).DefaultLedger().Get(t.Context(), "k")) }), "fork")
	put(t, connect(t, c, store).DefaultLedger(), "k", "after")
	equal(t, strings.Contains(c.Run("status"), "has convicted node 3"), true)

	// One client learns of the conviction from the cluster, and the other only from its trust store.
	hidden := intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if page, ok := reply.(*pb.ListEpochsResponse); ok {
			page.Evidence = nil
		}
		return err
	})
	for _, options := range [][]quorate.Option{{signedByTwo}, {signedByTwo, store, hidden}} {
		err := refusal(t, func() error { return errorOf(connect(t, c, options...).DefaultLedger().Get(t.Context(), "k")) })
		wantError(t, err, quorate.ErrUnverified, "/node/3")
	}
}
