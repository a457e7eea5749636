package keyring

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// Source is the text of one credential, and the files that it came from.
type Source struct {
	// Texts has one element for each file.
	Texts []string
	// Locate returns the current paths of the files. It is nil if the credential is fixed.
	Locate func() ([]string, error)
}

// Fixed returns a source that never changes.
func Fixed(contents ...[]byte) *Source {
	s := new(Source)
	for _, content := range contents {
		s.Texts = append(s.Texts, formats.RestoreText(content))
	}
	return s
}

// origin names the files for an error message.
func (s *Source) origin() string {
	if s.Locate == nil {
		return ""
	}
	paths, _ := s.Locate()
	return " " + strings.Join(paths, ", ")
}

// IsRegular reports whether a file can be read repeatedly. A second read of a pipe can block forever.
func IsRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func readTexts(paths []string) (texts []string, err error) {
	for _, path := range paths {
		if !IsRegular(path) {
			return nil, errors.New("a file is missing or is not a regular file")
		}
		file, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		texts = append(texts, formats.RestoreText(file))
	}
	return texts, nil
}

// checkPEM rejects a damaged or incomplete block. The standard parsers skip those, so a half-written bundle would lose a CA.
func checkPEM(text string) error {
	blocks := 0
	block, rest := pem.Decode([]byte(text))
	for ; block != nil; block, rest = pem.Decode(rest) {
		if blocks++; block.Type == "CERTIFICATE" {
			if _, err := x509.ParseCertificate(block.Bytes); err != nil {
				return fmt.Errorf("PEM block %d: %w", blocks, err)
			}
		}
	}
	if blocks != strings.Count(text, "-----BEGIN") || strings.HasPrefix(string(rest), "-") {
		return errors.New("a PEM block is incomplete")
	}
	return nil
}
