package configcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/agent"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// fileFlag is the flag with which the commands read configuration.
var fileFlag = command.Flag{
	Name: "file", Repeated: true, Aliases: []string{"f"}, Usage: "read `FILE|DIR`: a file, the .yaml, .yml and .json files in a directory, or - for the standard input; may be repeated",
}

// readInputs reads files, and the configuration files of directories in the order of their names. extensions are the extensions
// of further files to take from directories. It continues after a file that can't be read, to report all of them.
func readInputs(p *command.Program, paths []string, extensions ...string) ([]spec.Input, error) {
	var inputs []spec.Input
	var unread []string
	var all userinput.Configuration
	for _, path := range paths {
		files, err := filesAt(path, extensions)
		if err != nil {
			return nil, err
		}
		for _, name := range files {
			data, err := readFile(p, &all, name)
			if err != nil {
				unread = append(unread, command.Unreadable(name, err).Problem)
			}
			inputs = append(inputs, spec.Input{Name: name, Data: data})
		}
	}
	if len(unread) > 0 {
		return nil, &command.Failure{Code: command.ExitInvalid, Problem: unread[0], Details: unread[1:]}
	}
	return inputs, nil
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return path != "-" && err == nil && info.IsDir()
}

// filesAt returns the configuration files of a directory, or else the path itself.
func filesAt(path string, extensions []string) ([]string, error) {
	if !isDirectory(path) {
		return []string{path}, nil
	}
	files, others, err := agent.DirectoryFiles(path)
	if err != nil {
		return nil, command.Unreadable(path, err)
	}
	for _, name := range others {
		if slices.Contains(extensions, filepath.Ext(name)) {
			files = append(files, filepath.Join(path, name))
		}
	}
	if len(files) == 0 {
		return nil, command.Invalid("%s: %s%s", path, agent.NoFiles, command.When(len(others) > 0, ", but "+strings.Join(xslices.First(others, 3), ", ")))
	}
	slices.Sort(files)
	return files, nil
}

func readFile(p *command.Program, all *userinput.Configuration, name string) ([]byte, error) {
	if name == "-" {
		return all.ReadAll(p.Stdin)
	}
	return all.ReadFile(name)
}
