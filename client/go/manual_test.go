package quorate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// The manual's commands and program, outside the checkout, with the module from this clone.
func TestManual(t *testing.T) {
	page := string(must(os.ReadFile("../../docs/go.md")).or(t))
	block := func(language string) string {
		return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)[1]
	}
	application := t.TempDir()
	ok(t, os.WriteFile(filepath.Join(application, "main.go"), []byte(block("go")), 0o600))
	ok(t, os.WriteFile(filepath.Join(application, "go.mod"), []byte("module example\n"), 0o600))

	command := exec.Command("bash", "-ec", block("sh")+"go run .")
	command.Dir = application
	command.Env = append(os.Environ(), "QUORATE="+must(filepath.Abs("../..")).or(t), "GIT_ALLOW_PROTOCOL=file", "GOSUMDB=off")
	equal(t, testcluster.Output(t, command), block("text"))
}
