//go:build ignore

// Prints the Go client's status of each SHA-256, one per line. client/python/tests/agreement.py runs it.
package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/notary"
)

func main() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for _, argument := range os.Args[1:] {
		digest, err := hex.DecodeString(argument)
		if err != nil {
			log.Fatal(err)
		}
		_, err = notary.Authenticate(context.Background(), client.DefaultLedger(), notary.Digest(digest))
		if errors.Is(err, notary.ErrCannotDecide) {
			fmt.Println("undecided")
		} else if refused, ok := errors.AsType[*notary.VerdictError](err); ok {
			fmt.Println(refused.Verdict)
		} else if err != nil {
			log.Fatal(err)
		} else {
			fmt.Println("trusted")
		}
	}
}
