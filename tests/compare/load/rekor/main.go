// Rekor submits signed entries to Rekor v2 logs, and reports their throughput and latency.
package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"quorate.example/compare/load"
)

const request = `{"hashedRekordRequestV002":{"digest":%q,"signature":{"content":%q,` +
	`"verifier":{"keyDetails":"PKIX_ECDSA_P256_SHA_256","publicKey":{"rawBytes":%q}}}}}`

func main() {
	keyFile := flag.String("key", "", "the signer's P-256 private key (SEC 1, PEM)")
	clients := flag.Int("clients", 256, "concurrent submitters, spread over the URLs in the arguments")
	duration := flag.Duration("duration", 10*time.Second, "how long to measure")
	flag.Parse()
	block, _ := pem.Decode(must(os.ReadFile(*keyFile)))
	if block == nil {
		log.Fatal("the key is not in PEM")
	}
	key := must(x509.ParseECPrivateKey(block.Bytes))
	encode := base64.StdEncoding.EncodeToString
	public := encode(must(x509.MarshalPKIXPublicKey(key.Public())))
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: *clients}, Timeout: time.Minute}
	load.Measure(flag.Args(), *clients, *duration, 1, func(url string) error {
		digest := make([]byte, 32)
		must(rand.Read(digest))
		body := fmt.Appendf(nil, request, encode(digest), encode(must(ecdsa.SignASN1(rand.Reader, key, digest))), public)
		response := must(client.Post(url+"/api/v2/log/entries", "application/json", bytes.NewReader(body)))
		defer response.Body.Close()
		if text := must(io.ReadAll(response.Body)); response.StatusCode != http.StatusCreated {
			return fmt.Errorf("%s: %s", response.Status, text)
		}
		return nil
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
