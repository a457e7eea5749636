package quorate_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// mutations lists ways to alter a message: removing each field or list element, and changing each number and byte string.
func mutations(message protoreflect.Message) (all []func()) {
	changed := func(value protoreflect.Value, set func(protoreflect.Value)) []func() {
		switch v := value.Interface().(type) {
		case protoreflect.Message:
			return mutations(v)
		case uint64:
			// Adding 2 leads to the next transaction.
			return []func(){func() { set(protoreflect.ValueOf(v + 1)) }, func() { set(protoreflect.ValueOf(v + 2)) }}
		case uint32:
			return []func(){func() { set(protoreflect.ValueOf(v + 1)) }}
		case []byte:
			if len(v) == 0 {
				return nil
			}
			flip := func(i int) func() { return func() { v[i] ^= 1 } }
			return []func(){flip(len(v) / 8), flip(len(v) - 1)}
		}
		return nil
	}
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		// The client does not read the fields for plain gRPC clients, and does not verify page tokens. Asking for other cosignatures
		// would only make calls wait.
		if !message.Has(field) || slices.Contains([]protoreflect.Name{"decoded", "next_page_token", "min_cosigners"}, field.Name()) {
			continue
		}
		all = append(all, func() { message.Clear(field) })
		if !field.IsList() {
			all = append(all, changed(message.Get(field), func(v protoreflect.Value) { message.Set(field, v) })...)
			continue
		}
		list := message.Mutable(field).List()
		for j := range list.Len() {
			if field.Message() == nil && j > 0 {
				break
			}
			all = append(all, changed(list.Get(j), nil)...)
			all = append(all, func() {
				for k := j + 1; k < list.Len(); k++ {
					list.Set(k-1, list.Get(k))
				}
				list.Truncate(list.Len() - 1)
			})
		}
	}
	return all
}

// tamperer applies the mutation with a given number, counting through the responses to one call.
type tamperer struct {
	mu        sync.Mutex
	countdown int
	// With altersRequests, the honest nodes give valid proofs for a question that the client did not ask.
	altersRequests bool
}

func (m *tamperer) tamper(message any, isRequest bool) {
	switch message.(type) {
	case *pb.StatusRequest, *pb.StatusResponse, *pb.ListEpochsRequest, *pb.ListEpochsResponse:
		return
	}
	if isRequest != m.altersRequests {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	all := mutations(message.(proto.Message).ProtoReflect())
	if 0 <= m.countdown && m.countdown < len(all) {
		all[m.countdown]()
	}
	m.countdown -= len(all)
}

// arm selects a mutation, and reports whether the previous one was applied.
func (m *tamperer) arm(number int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	wasApplied := m.countdown < 0
	m.countdown = number
	return wasApplied
}

type tamperedStream struct {
	grpc.ClientStream
	*tamperer
}

func (s tamperedStream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err == nil {
		s.tamper(message, false)
	}
	return err
}

func (s tamperedStream) SendMsg(message any) error {
	altered := proto.Clone(message.(proto.Message))
	s.tamper(altered, true)
	return s.ClientStream.SendMsg(altered)
}

func (m *tamperer) option() quorate.Option {
	stream := func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		opened, err := open(ctx, d, conn, method, opts...)
		return tamperedStream{opened, m}, err
	}
	unary := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		altered := proto.Clone(request.(proto.Message))
		m.tamper(altered, true)
		err := invoke(ctx, method, altered, reply, conn, opts...)
		if err == nil {
			m.tamper(reply, false)
		}
		return err
	}
	return quorate.WithDialOptions(grpc.WithStreamInterceptor(stream), grpc.WithUnaryInterceptor(unary))
}

func operationsOf(transactions []quorate.Transaction, err error) (any, error) {
	var all []quorate.Operation
	for _, tx := range transactions {
		all = slices.Concat(all, tx.Operations, []quorate.Operation{{Revision: tx.Index, ExpiresAt: tx.Time}})
	}
	return all, err
}

func TestAlteredMessagesNeverChangeAResult(t *testing.T) {
	c, honest := newLedger(t)
	ctx := t.Context()
	must(honest.Commit(ctx, []quorate.Write{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("1")}}, quorate.ContentType("t"))).or(t)
	then := put(t, honest, "a", "2").Index
	put(t, honest, "a", "3")
	must(honest.Commit(ctx, []quorate.Write{{Key: "a", Value: []byte("4")}, {Key: "b", Delete: true}, {Key: "c"}})).or(t)
	erase(c, honest, "a", 2)

	for name, tampering := range map[string]*tamperer{"responses": {countdown: -1}, "requests": {countdown: -1, altersRequests: true}} {
		t.Run(name, func(t *testing.T) { tamperWithCalls(t, c, honest, then, tampering) })
	}
}

func tamperWithCalls(t *testing.T, c *testcluster.Cluster, honest *quorate.Ledger, then uint64, tampering *tamperer) {
	ctx := t.Context()
	// The checks for a rotation would use up mutations at random moments.
	ledger, asOf, small := connect(t, c, tampering.option()).Ledger(honest.Name()).SingleLedger(), quorate.AsOf(then), quorate.PageSize(2)
	must(ledger.Checkpoint(ctx)).or(t)
	for _, test := range []struct {
		name string
		call func() (any, error)
	}{
		{"get", func() (any, error) { return ledger.GetMany(ctx, []string{"a", "b", "never"}) }},
		{"get as of", func() (any, error) { return ledger.Get(ctx, "a", asOf) }},
		{"scan", func() (any, error) { return collect(ledger.Scan(ctx, quorate.Range{First: "a", End: "e"}, small)) }},
		{"scan as of", func() (any, error) {
			return collect(ledger.Scan(ctx, quorate.Range{End: "e"}, asOf, small, quorate.Reverse()))
		}},
		{"history", func() (any, error) { return collect(ledger.History(ctx, "a", small)) }},
		{"history as of", func() (any, error) { return collect(ledger.History(ctx, "a", asOf, quorate.Reverse())) }},
		{"transaction", func() (any, error) {
			tx, err := ledger.Transaction(ctx, 1)
			return operationsOf([]quorate.Transaction{tx}, err)
		}},
		{"subscribe", func() (any, error) { return operationsOf(take(ledger.Subscribe(ctx, 1), 1)) }},
		{"commit", func() (any, error) {
			committed, err := ledger.Put(ctx, fmt.Sprint("z", time.Now()), []byte("v"), quorate.ContentType("t"))
			if err != nil {
				return nil, err
			}
			logged := must(honest.Transaction(ctx, committed.Index)).or(t)
			return reflect.DeepEqual(logged.Operations, committed.Operations) && logged.Time.Equal(committed.Time), nil
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			tampering.arm(-1)
			want, refused, number := must(test.call()).or(t), 0, 0
			for ; tampering.arm(number); number++ {
				switch got, err := test.call(); {
				case errors.Is(err, quorate.ErrUnverified):
					refused++
				case tampering.altersRequests && errors.As(err, new(*quorate.RejectedError)):
				case err != nil || !reflect.DeepEqual(got, want):
					t.Fatalf("mutation %d: got %+v (%v), want %+v", number, got, err, want)
				}
			}
			if t.Logf("%d of %d mutations were refused, and the others had no effect", refused, number); refused == 0 {
				t.Fail()
			}
		})
	}
}
