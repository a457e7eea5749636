package notary

import "testing"

// LimitMemory sets the memory limit until the end of a test, which must not be parallel.
func LimitMemory(t *testing.T, size int) {
	previous := maxMemory
	maxMemory = size
	t.Cleanup(func() { maxMemory = previous })
}
