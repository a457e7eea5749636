package notary_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/notary"
)

func Example() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, ledger := context.Background(), client.DefaultLedger()

	built, tampered := sha256.Sum256([]byte("a release")), sha256.Sum256([]byte("a modified release"))
	if _, err := notary.Notarize(ctx, ledger, notary.Artifact{Digest: built, Name: "app.tar"}); err != nil {
		log.Fatal(err)
	}
	for _, digest := range []notary.Digest{built, tampered} {
		record, err := notary.Authenticate(ctx, ledger, digest)
		if refused, ok := errors.AsType[*notary.VerdictError](err); ok {
			fmt.Println("refused:", refused.Verdict)
		} else if err != nil {
			log.Fatal(err)
		} else {
			fmt.Println("trusted:", record.Name)
		}
	}
	// Output:
	// trusted: app.tar
	// refused: unknown
}
