// Command once makes one operation with the Go client, so that tests/compare/growth can measure it like a command of quorate.
//
//	once put KEY | get KEY | scan PREFIX | history KEY | notarize DIGEST | authenticate DIGEST
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"log"
	"os"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/notary"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func list(entries iter.Seq2[quorate.Entry, error]) {
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for entry, err := range entries {
		must(entry, err)
		fmt.Fprintf(out, "%s %s\n", entry.Key, entry.Value)
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("expected an operation and its argument")
	}
	client := must(quorate.New(quorate.FromEnvironment()))
	defer client.Close()
	ctx, ledger, argument := context.Background(), client.DefaultLedger(), os.Args[2]

	switch os.Args[1] {
	case "put":
		must(ledger.Put(ctx, argument, must(io.ReadAll(os.Stdin))))
	case "get":
		must(os.Stdout.Write(must(ledger.Get(ctx, argument)).Value))
	case "scan":
		list(ledger.Scan(ctx, quorate.Prefix(argument)))
	case "history":
		list(ledger.History(ctx, argument))
	case "notarize":
		must(notary.Notarize(ctx, ledger, notary.Artifact{Digest: must(notary.ParseDigest(argument)), Name: "go"}))
	case "authenticate":
		must(notary.Authenticate(ctx, ledger, must(notary.ParseDigest(argument))))
	default:
		log.Fatal("expected put, get, scan, history, notarize or authenticate")
	}
}
