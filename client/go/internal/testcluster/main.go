package testcluster

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Shared is the cluster that [Main] has started. Tests that stop nodes or change the members start their own.
var Shared *Cluster

// Main runs the tests of a package with a shared cluster, which the environment variables point to so that examples can run.
func Main(m *testing.M, size int) {
	if Binary() == "" {
		fmt.Println("skipped: these tests need QUORATE_BIN, which `make test-interop ONLY=go` sets")
		return
	}
	var suite suite
	defer suite.cleanUp()
	Shared = Start(&suite, size)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "QUORATE_") && name != "QUORATE_BIN" {
			os.Unsetenv(name)
		}
	}
	for _, variable := range Shared.Environment() {
		name, value, _ := strings.Cut(variable, "=")
		os.Setenv(name, value)
	}
	m.Run()
}

type suite struct{ cleanups []func() }

func (s *suite) Helper()                           {}
func (s *suite) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
func (s *suite) Cleanup(f func())                  { s.cleanups = append(s.cleanups, f) }

func (s *suite) TempDir() string {
	dir, err := os.MkdirTemp("", "quorate-go-")
	if err != nil {
		panic(err)
	}
	s.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (s *suite) cleanUp() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
}
