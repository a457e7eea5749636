// Stores each line of its input, then shows what keys hold, and an error. It follows the leader when that fails.
//
// Usage: example AUTHORITY_CRT HOST:PORT...
//
// It does not sign its writes. With access control, CLIENT_CERT and CLIENT_KEY name the files of a certificate that is declared unsigned.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	api "example/quorate/v1"
)

// cluster knows its nodes, and which one answered last.
type cluster struct {
	tls       credentials.TransportCredentials
	endpoints []string
	nodes     map[string]api.LedgerClient
	target    string
	tried     int
}

// node returns the client of one node.
func (c *cluster) node(address string) (api.LedgerClient, error) {
	if node, ok := c.nodes[address]; ok {
		return node, nil
	}
	large := grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64 << 20)) // answers may exceed the default, 4 MiB
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(c.tls), large)
	if err != nil {
		return nil, err
	}
	c.nodes[address] = api.NewLedgerClient(connection)
	return c.nodes[address], nil
}

// detail returns the ErrorDetail of a failed call; an empty one if the error does not come from a node.
func detail(err error) *api.ErrorDetail {
	for _, part := range status.Convert(err).Details() {
		if why, ok := part.(*api.ErrorDetail); ok {
			return why
		}
	}
	return &api.ErrorDetail{}
}

func mayPass(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Internal:
		return true
	}
	return detail(err).Reason == "not_leader"
}

// call sends a request until it is answered or refused for good.
func call[Q, A any](
	c *cluster, method func(api.LedgerClient, context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (A, error) {
	end := time.Now().Add(30 * time.Second)
	for {
		node, err := c.node(c.target)
		if err != nil {
			var none A
			return none, err
		}
		attempt, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		answer, err := method(node, attempt, request)
		cancel()
		if err == nil || !mayPass(err) || time.Now().After(end) {
			return answer, err
		}
		if c.target = detail(err).LeaderAddress; c.target == "" {
			c.tried++
			c.target = c.endpoints[c.tried%len(c.endpoints)]
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// commit commits a transaction once, however often it has to be sent.
func (c *cluster) commit(writes ...*api.Write) (*api.Transaction, error) {
	answer, err := call(c, api.LedgerClient.Commit, &api.CommitRequest{
		Ledger:         "default",
		Writes:         writes,
		IdempotencyKey: []byte(rand.Text()), // the same for every attempt
		NotAfter:       uint64(time.Now().Add(time.Minute).UnixMicro()),
	})
	return answer.GetTransaction(), err
}

func put(key, value string, expiresAt uint64) *api.Write {
	return &api.Write{Write: &api.Write_Put{
		Put: &api.Put{Key: []byte(key), Value: []byte(value), ExpiresAt: expiresAt},
	}}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func loadCredentials(authority string) credentials.TransportCredentials {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(authority))) {
		log.Fatalf("%s contains no certificate", authority)
	}
	if path := os.Getenv("CLIENT_CERT"); path != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(path, os.Getenv("CLIENT_KEY")))}
	}
	return credentials.NewTLS(config)
}

func main() {
	c := &cluster{tls: loadCredentials(os.Args[1]), endpoints: os.Args[2:], nodes: map[string]api.LedgerClient{}, target: os.Args[2]}

	lines := bufio.NewScanner(os.Stdin)
	for number := 1; lines.Scan(); number++ {
		key := fmt.Sprintf("line/%d", number)
		written := must(c.commit(put(key, lines.Text(), 0)))
		fmt.Printf("%s is at log index %d\n", key, written.Index)
	}

	must(c.commit(put("gone", "soon", 0), put("old", "news", 1)))
	must(c.commit(&api.Write{Write: &api.Write_Delete{Delete: &api.Delete{Key: []byte("gone")}}}))
	for _, key := range []string{"line/1", "gone", "old", "other"} {
		answer := must(call(c, api.LedgerClient.Get, &api.GetRequest{Ledger: "default", Key: []byte(key)}))
		state := api.KeyState_KEY_STATE_NEVER_WRITTEN
		if answer.Item != nil {
			state = answer.Item.State
		}
		fmt.Println(key, state, "revision", answer.GetItem().GetRevision(), string(answer.GetItem().GetContent().GetValue()))
	}

	if _, err := c.commit(put("", "a key must not be empty", 0)); err != nil {
		why, effect := detail(err), "outcome unknown"
		if why.NoEffect {
			effect = "nothing was done"
		}
		fmt.Println(why.Reason, why.Field, effect)
	}
}
