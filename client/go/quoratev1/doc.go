// Package quoratev1 contains the generated gRPC stubs of the service quorate.v1.Ledger. Calls through them are not verified.
//
// An application that uses both the client and plain gRPC must use these stubs, because a process can register each
// Protocol Buffers message only once.
package quoratev1

//go:generate go run -C ../tools ./generate ../../../proto/proto ../quoratev1
