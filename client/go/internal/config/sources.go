package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/client/go/internal/keyring"
)

// readSource reads the files of a credential. They are reloaded later if all are regular files.
func readSource(paths ...string) (*keyring.Source, error) {
	files, err := readAll(paths)
	if err != nil {
		return nil, err
	}
	source, stable := keyring.Fixed(files...), make([]string, len(paths))
	for i, path := range paths {
		if stable[i] = absolute(path); !keyring.IsRegular(stable[i]) {
			return source, nil
		}
	}
	source.Locate = func() ([]string, error) { return stable, nil }
	return source, nil
}

// absolute keeps a path valid if the application changes its working directory.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

// follow makes a source look up its paths in the context at each reload, because `quorate login` stores each key in a new file.
func (c savedContext) follow(source *keyring.Source, pathsOf func(savedContext) []string) {
	if source == nil || source.Locate == nil || !keyring.IsRegular(c.file) {
		return
	}
	original := source.Locate
	source.Locate = func() ([]string, error) {
		now, err := loadContext(c.file, c.name)
		switch {
		case err != nil:
			return nil, err
		case slices.Equal(pathsOf(now), pathsOf(c)):
			return original()
		case !slices.Equal(now.Policy, c.Policy):
			return nil, fmt.Errorf("the context %q has other policy files, and may now belong to another cluster", c.name)
		case slices.Contains(pathsOf(now), ""):
			return nil, fmt.Errorf("the context %q no longer has this setting", c.name)
		}
		return pathsOf(now), nil
	}
}
