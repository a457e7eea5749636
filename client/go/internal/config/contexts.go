package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"github.com/BurntSushi/toml"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// savedContext is one context in the file that `quorate context` maintains.
type savedContext struct {
	Endpoints  endpointList `toml:"endpoints"`
	Policy     []string     `toml:"policy"`
	CACert     string       `toml:"cacert"`
	Cert       string       `toml:"cert"`
	CertKey    string       `toml:"cert_key"`
	APIKeyFile string       `toml:"api_key_file"`
	TrustDir   string       `toml:"trust_dir"`
	Plaintext  bool         `toml:"plaintext"`
	Ledger     string       `toml:"ledger"`

	// file and name say where the context was found.
	file, name string
}

// endpointList is a list, or a single string as in QUORATE_ENDPOINTS.
type endpointList []string

func (l *endpointList) UnmarshalTOML(value any) error {
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		text, ok := item.(string)
		if !ok {
			return errors.New(`expected endpoints, such as ["https://ledger-1.example:7400"]`)
		}
		*l = append(*l, SplitEndpoints(text)...)
	}
	return nil
}

// SplitEndpoints accepts endpoints that are separated by commas or white space, with or without quotation marks.
func SplitEndpoints(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,"'`, r) })
}

// ContextsFile returns the path of the saved contexts, or "" if the user has none.
func ContextsFile() string {
	return absolute(cmp.Or(variable("QUORATE_CONFIG"), userPath("XDG_CONFIG_HOME", ".config", "contexts.toml")))
}

// loadContext returns the context with this name, or the default one. Without either, the result is empty.
func loadContext(path, name string) (savedContext, error) {
	var file struct {
		Default  string                  `toml:"default"`
		Contexts map[string]savedContext `toml:"contexts"`
	}
	text, err := os.ReadFile(path)
	if err != nil && path != "" && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return savedContext{}, fmt.Errorf("reading the contexts: %w; set QUORATE_CONFIG to use another file", err)
	}
	decoded, err := toml.Decode(formats.RestoreText(text), &file)
	if err != nil {
		return savedContext{}, fmt.Errorf("%s: %w", path, err)
	}
	// A mistyped key must not silently weaken a setting.
	if unknown := decoded.Undecoded(); len(unknown) > 0 {
		return savedContext{}, fmt.Errorf("%s: unknown key %s", path, unknown[0])
	}
	name = cmp.Or(name, file.Default)
	saved, ok := file.Contexts[name]
	if !ok && name != "" {
		return savedContext{}, fmt.Errorf("there is no context %q; the saved ones are %q", name, slices.Sorted(maps.Keys(file.Contexts)))
	}
	saved.file, saved.name = path, name
	return saved, nil
}

// userPath returns a path in an XDG base directory, or "" if the user has none.
func userPath(xdgVariable, belowHome, name string) string {
	if base := os.Getenv(xdgVariable); filepath.IsAbs(base) {
		return filepath.Join(base, "quorate", name)
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, belowHome, "quorate", name)
	}
	return ""
}
