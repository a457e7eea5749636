package trust

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// SaveEvidence writes evidence to a file whose name follows from its content, so that no proof replaces another.
func SaveEvidence(dir string, evidence *formats.Evidence) (path string, err error) {
	content := evidence.JSON()
	sum := sha256.Sum256(content[:len(content)-1])
	_, ledger := formats.SplitOrigin(evidence.Larger.Origin)
	path = filepath.Join(dir, fmt.Sprintf("evidence-%s-%d-%x.json", ledger, evidence.Larger.Size, sum[:8]))
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	temporary, err := os.CreateTemp(dir, "*.new")
	if err != nil {
		return "", err
	}
	if err := replace(path, temporary, content); err != nil {
		os.Remove(temporary.Name())
		return "", err
	}
	return path, nil
}
