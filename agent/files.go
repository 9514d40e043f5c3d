package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"grapevine/gateway/files/protected"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// readFiles reads the static files. It returns the configuration, which is empty if there are no files, and the settings
// that result.
func (c Config) readFiles() (*spec.File, settings, error) {
	inputs, err := c.readInputs()
	if err != nil {
		return nil, settings{}, err
	}
	return c.parse(inputs)
}

func (c Config) readInputs() ([]spec.Input, error) {
	names, err := c.fileNames()
	if err != nil {
		return nil, err
	}
	inputs := slices.Clone(c.Static)
	var problems []error
	var files userinput.Configuration
	for _, name := range names {
		data, err := files.ReadFile(name)
		if err != nil {
			problems = append(problems, fmt.Errorf("configuration file %q: %w%s", name, userinput.WithoutPath(err), DirectoryHint(err)))
			continue
		}
		inputs = append(inputs, spec.Input{Name: name, Data: data})
	}
	if problems != nil {
		return nil, exit(exitInvalid, errors.Join(problems...))
	}
	return inputs, nil
}

// DirectoryHint returns the end of the error message if a configuration file is a directory, and else "".
func DirectoryHint(err error) string {
	if errors.Is(err, syscall.EISDIR) {
		return ": give it with --config-dir"
	}
	return ""
}

// fileNames returns the paths of the static files. The files of a directory are sorted by name.
func (c Config) fileNames() (names []string, err error) {
	for _, path := range c.configPaths() {
		if !c.isDirectory(path) {
			names = append(names, path)
			continue
		}
		files, _, err := DirectoryFiles(path)
		if err != nil {
			return nil, exit(exitInvalid, fmt.Errorf("configuration directory %q: %w", path, userinput.WithoutPath(err)))
		}
		names = append(names, files...)
	}
	return names, nil
}

// configPaths returns ConfigFiles, and then ConfigDir.
func (c Config) configPaths() []string {
	if c.ConfigDir == "" {
		return c.ConfigFiles
	}
	return append(slices.Clone(c.ConfigFiles), c.ConfigDir)
}

// isDirectory reports whether one of configPaths is read as a directory.
func (c Config) isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() || path != "" && path == c.ConfigDir
}

// NoFiles is the message for a configuration directory in which DirectoryFiles finds no configuration files.
const NoFiles = "holds no .yaml, .yml or .json file"

// DirectoryFiles returns the paths of the configuration files in a directory, sorted by name, and the names of its other
// entries. Hidden entries are in neither list: a mounted configuration keeps its versions in them.
func DirectoryFiles(dir string) (files, others []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		switch name := entry.Name(); {
		case protected.IsConfiguration(name):
			files = append(files, filepath.Join(dir, name))
		case !strings.HasPrefix(name, "."):
			others = append(others, name)
		}
	}
	return files, others, err
}
