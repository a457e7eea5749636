package quorate_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

func TestAPolicyThatRequiresAWitness(t *testing.T) {
	c, dir := testcluster.Start(t, 1), t.TempDir()
	vkey := regexp.MustCompile(`auditor\.example/one\+\S+`).FindString(c.Run("audit", "key", "--dir", dir, "--name", "auditor.example/one"))
	address := fmt.Sprint("127.0.0.1:", testcluster.FreePort())
	c.Stop()
	config := fmt.Appendf(c.Read("node-1/quorate.toml"), "[[witness]]\nname = 'auditor'\nurl = 'http://%s'\nvkey = '%s'\n", address, vkey)
	ok(t, os.WriteFile(c.Nodes[1].Config, config, 0o600))
	c.Restart()
	auditor := c.Command(testcluster.Binary(), "audit", "--dir", dir, "--witness-logs", c.Path("client/default.policy"), "--witness-listen", address)
	ok(t, auditor.Start())
	defer auditor.Wait()
	defer auditor.Process.Kill()

	policy := regexp.MustCompile(`(?m)^quorum (\S+)$`).ReplaceAll(c.Read("client/default.policy"),
		[]byte("witness auditor "+vkey+"\ngroup both all $1 auditor\nquorum both"))
	ledger := connect(t, c, quorate.WithPolicy(policy)).DefaultLedger()
	committed := put(t, ledger, "k", "v")
	equal(t, strings.Contains(committed.Checkpoint.Note, "auditor.example/one"), true)
	must(quorate.VerifyReceipt(must(committed.Receipt()).or(t), policy)).or(t)
	equal(t, must(ledger.Get(t.Context(), "k")).or(t).Index, committed.Index)
	equal(t, must(take(ledger.Subscribe(t.Context(), 0), 1)).or(t)[0].Index, committed.Index)
}
