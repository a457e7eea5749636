// Command go-load makes verified calls with one Go client, and prints the throughput as JSON. It connects like the command line.
//
//	go-load [flags] fill|put|verified-get
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"time"

	quorate "github.com/quorate/quorate/client/go"
	"quorate.example/compare/load"
)

func value() []byte {
	value := make([]byte, 256)
	rand.Read(value)
	return value
}

func main() {
	clients := flag.Int("clients", 64, "number of concurrent calls")
	duration := flag.Duration("duration", 5*time.Second, "duration of the measurement")
	keys := flag.Int("keys", 100_000, "number of keys that fill writes and verified-get reads")
	flag.Parse()
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx, ledgers := context.Background(), []*quorate.Ledger{client.DefaultLedger()}

	switch flag.Arg(0) {
	case "fill":
		for first := 0; first < *keys; first += 1000 {
			var writes []quorate.Write
			for number := first; number < min(first+1000, *keys); number++ {
				writes = append(writes, quorate.Write{Key: load.Key(number), Value: value()})
			}
			if _, err := ledgers[0].Commit(ctx, writes); err != nil {
				log.Fatal(err)
			}
		}
	case "put":
		load.Measure(ledgers, *clients, *duration, 1, func(ledger *quorate.Ledger) error {
			_, err := ledger.Put(ctx, load.NewKey(), value())
			return err
		})
	case "verified-get":
		load.Measure(ledgers, *clients, *duration, 1, func(ledger *quorate.Ledger) error {
			entry, err := ledger.Get(ctx, load.Key(mathrand.IntN(*keys)))
			if err == nil && !entry.Exists() {
				return fmt.Errorf("the key %s has no value: run fill first", entry.Key)
			}
			return err
		})
	default:
		log.Fatal("expected fill, put or verified-get")
	}
}
