package quorate_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	quorate "github.com/quorate/quorate/client/go"
)

// The examples use the cluster that the command line would use, such as the one that `quorate dev` starts.
func Example() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, ledger := context.Background(), client.DefaultLedger()

	if _, err := ledger.Put(ctx, "greeting", []byte("hello")); err != nil {
		log.Fatal(err)
	}
	for _, key := range []string{"greeting", "farewell"} {
		entry, err := ledger.Get(ctx, key)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %s %q\n", key, entry.State, entry.Value)
	}
	// Output:
	// greeting: present "hello"
	// farewell: never_written ""
}

func ExampleLedger_Commit() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, ledger := context.Background(), client.DefaultLedger()

	release := []quorate.Write{{Key: "release/1.0", Value: []byte("approved")}, {Key: "release/latest", Value: []byte("1.0")}}
	_, err = ledger.Commit(ctx, release, quorate.IfAbsent("release/1.0"))
	if err != nil && !errors.Is(err, quorate.ErrPreconditionFailed) {
		log.Fatal(err)
	}
	for entry, err := range ledger.Scan(ctx, quorate.Prefix("release/")) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s = %s\n", entry.Key, entry.Value)
	}
	// Output:
	// release/1.0 = approved
	// release/latest = 1.0
}

func ExampleLedger_Subscribe() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, ledger := context.Background(), client.DefaultLedger()

	appended, err := ledger.Append(ctx, "deploys", [][]byte{[]byte(`{"service":"api"}`)}, quorate.ContentType("application/json"))
	if err != nil {
		log.Fatal(err)
	}
	for tx, err := range ledger.Subscribe(ctx, appended.Index, quorate.Touching(quorate.StreamPrefix("deploys"))) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", tx.Operations[0].Value)
		break
	}
	// Output: {"service":"api"}
}
