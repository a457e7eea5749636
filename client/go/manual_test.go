package quorate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// The manual's commands and program, outside the checkout, with the module from a local git repository.
func TestManual(t *testing.T) {
	page := string(must(os.ReadFile("../../docs/go.md")).or(t))
	block := func(language string) string {
		return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(page)[1]
	}
	repository, application := t.TempDir(), t.TempDir()
	ok(t, os.CopyFS(filepath.Join(repository, "client/go"), os.DirFS(".")))
	ok(t, os.WriteFile(filepath.Join(application, "main.go"), []byte(block("go")), 0o600))
	ok(t, os.WriteFile(filepath.Join(application, "go.mod"), []byte("module example\n"), 0o600))

	// A separate module cache keeps the test's commit out of the user's. The user's cache supplies the dependencies.
	cache := strings.TrimSpace(testcluster.Output(t, exec.Command("go", "env", "GOMODCACHE")))
	script := `git -C "$QUORATE" init -q && git -C "$QUORATE" add . && git -C "$QUORATE" commit -q -m test` + "\n" + block("sh") + "go run ."
	command := exec.Command("bash", "-ec", script)
	command.Dir = application
	command.Env = append(os.Environ(), "QUORATE="+repository, "GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_GLOBAL="+writeFile(t, "gitconfig", []byte("[user]\nname = test\nemail = test@example.org\n")),
		"GOMODCACHE="+t.TempDir(), "GOFLAGS=-modcacherw "+os.Getenv("GOFLAGS"), "GOPROXY=file://"+cache+"/cache/download", "GOSUMDB=off")
	equal(t, testcluster.Output(t, command), block("text"))
}
