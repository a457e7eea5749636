// Source fills an immudb for "quorate import", and says what it holds. Both are done with immudb's own client.
package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codenotary/immudb/pkg/api/schema"
	"github.com/codenotary/immudb/pkg/auth"
	immudb "github.com/codenotary/immudb/pkg/client"
	"google.golang.org/protobuf/proto"
)

// rewritten is how many keys get further revisions: every twentieth entry is one.
const rewritten = 100

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func main() {
	port := flag.Int("port", 3322, "where immudb is, on 127.0.0.1")
	what := flag.String("what", "dump", "fill: records of packages; special: one entry of each kind; state; "+
		"dump: every revision; answers: what the unit tests of the import check")
	first := flag.Int("first", 0, "number of the first entry that fill writes")
	entries := flag.Int("entries", 1000, "how many it writes")
	each := flag.Int("per-transaction", 1, "how many of them in a transaction")
	flag.Parse()
	client := immudb.NewClient().WithOptions(immudb.DefaultOptions().WithAddress("127.0.0.1").WithPort(*port))
	must(0, client.OpenSession(ctx, []byte("immudb"), []byte("immudb"), "defaultdb"))
	defer client.CloseSession(ctx)
	switch *what {
	case "fill":
		fill(client, *first, *first+*entries, *each)
	case "special":
		special(client)
	case "state":
		state := must(client.CurrentState(ctx))
		fmt.Printf("%d:%x\n", state.TxId, state.TxHash)
	case "dump":
		dump(client)
	case "answers":
		answers(client)
	default:
		log.Fatalf("-what %s: fill, special, state, dump or answers", *what)
	}
}

// record is what immudb_wrapper writes about a file that holds "package N".
func record(entry int) *schema.KeyValue {
	number := entry
	if entry%20 == 0 {
		number = entry % (20 * rewritten)
	}
	hash := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "package %d", number)))
	value := fmt.Appendf(nil, `{"Name": "package-%d.rpm", "Kind": "file", "Size": "2.62 KB", "Hash": "%s", `+
		`"Signer": "build", "Metadata": {"sbom_api_ver": "0.2", "build_id": %d}}`, number, hash, entry)
	return &schema.KeyValue{Key: []byte(hash), Value: value}
}

func fill(client immudb.ImmuClient, first, end, each int) {
	var taken atomic.Int64
	var writers sync.WaitGroup
	take := func() int { return first + int(taken.Add(1)-1)*each }
	for range 8 {
		writers.Go(func() {
			for from := take(); from < end; from = take() {
				request := &schema.SetRequest{}
				for entry := from; entry < min(from+each, end); entry++ {
					request.KVs = append(request.KVs, record(entry))
				}
				must(client.SetAll(ctx, request))
			}
		})
	}
	writers.Wait()
}

func special(client immudb.ImmuClient) {
	must(0, client.CreateUser(ctx, []byte("reader"), []byte("Only-reads1!"), auth.PermissionR, "defaultdb"))
	must(client.SetAll(ctx, &schema.SetRequest{KVs: []*schema.KeyValue{
		{Key: []byte("deleted"), Value: []byte("first")},
		{Key: []byte("back"), Value: []byte("first")},
		{Key: []byte("expired"), Value: []byte("first")},
		{Key: []byte("empty")},
		{Key: []byte{0xff, 0}, Value: []byte{0, 1, 0xfe}},
		{Key: []byte("hidden"), Value: []byte("first"), Metadata: &schema.KVMetadata{NonIndexable: true}},
	}}))
	must(client.Delete(ctx, &schema.DeleteKeysRequest{Keys: [][]byte{[]byte("deleted"), []byte("back")}}))
	must(client.Set(ctx, []byte("back"), []byte("again")))
	must(client.ExpirableSet(ctx, []byte("expiring"), []byte("later"), time.Unix(4_000_000_000, 0)))
	must(client.SetReference(ctx, []byte("reference"), []byte("back")))
	must(client.ZAdd(ctx, []byte("set"), 1, []byte("back")))
	must(client.ExpirableSet(ctx, []byte("expired"), []byte("gone"), time.Unix(1_000_000_000, 0)))
	must(client.SQLExec(ctx, "CREATE TABLE t (id INTEGER, PRIMARY KEY id); INSERT INTO t (id) VALUES (1)", nil))
}

// dump reads values and revisions from the index of keys, which the import does not use.
func dump(client immudb.ImmuClient) {
	times, keys := map[uint64]int64{}, map[string]bool{}
	for next, last := uint64(1), must(client.CurrentState(ctx)).TxId; next <= last; {
		for _, tx := range must(client.TxScan(ctx, &schema.TxScanRequest{InitialTx: next, Limit: 25})).Txs {
			times[next] = tx.Header.Ts
			next++
			for _, entry := range tx.Entries {
				if entry.Key[0] == 0 && !entry.Metadata.GetNonIndexable() {
					keys[string(entry.Key[1:])] = true
				}
			}
		}
	}
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for key := range keys {
		for _, entry := range must(client.History(ctx, &schema.HistoryRequest{Key: []byte(key)})).Entries {
			must(0, json.NewEncoder(out).Encode(map[string]any{
				"key": hex.EncodeToString([]byte(key)), "revision": entry.Revision, "value": hex.EncodeToString(entry.Value),
				"tx": entry.Tx, "time": times[entry.Tx], "deleted": entry.Metadata.GetDeleted(),
				"expires": entry.Metadata.GetExpiration().GetExpiresAt(),
			}))
		}
	}
}

// answers prints the state, the first six transactions, and the proofs of the sixth and seventh: a message on each line.
func answers(client immudb.ImmuClient) {
	show := func(message proto.Message) { fmt.Printf("%x\n", must(proto.Marshal(message))) }
	state := must(client.CurrentState(ctx))
	show(state)
	raw := &schema.EntryTypeSpec{Action: schema.EntryTypeAction_RAW_VALUE}
	spec := &schema.EntriesSpec{KvEntriesSpec: raw, ZEntriesSpec: raw}
	show(must(client.TxScan(ctx, &schema.TxScanRequest{InitialTx: 1, Limit: 6, EntriesSpec: spec})))
	for _, since := range []uint64{6, 7} {
		request := &schema.VerifiableTxRequest{Tx: state.TxId, ProveSinceTx: since, EntriesSpec: &schema.EntriesSpec{}}
		show(must(client.GetServiceClient().VerifiableTxById(ctx, request)))
	}
}
