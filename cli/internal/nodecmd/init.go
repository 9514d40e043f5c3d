package nodecmd

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
)

// firstFile is the configuration file that agent init writes. Lines that begin with #, without a space after it, are
// disabled settings.
//
//go:embed init.yaml
var firstFile []byte

var Init = command.Command{
	Name: "init", Usage: "write a configuration file to start with", ArgsUsage: "[FILE]",
	Description: "The file has a route with two backends, health checks and a timeout, and shows how to add HTTPS. FILE is gateway.yaml if\n" +
		"it is missing, and - for the standard output. Existing files stay as they are.",
	RunAlone: runInit,
}

func runInit(p *command.Program, c *urfave.Context) error {
	name := "gateway.yaml"
	if c.Args().Present() {
		name = c.Args().First()
	}
	if name == "-" {
		_, err := p.Stdout.Write(firstFile)
		return err
	}
	if filepath.Ext(name) == ".json" { // agent run would read the file as JSON
		return command.UsageError("init: %s: the new file is YAML, not JSON: write %s.yaml", name, strings.TrimSuffix(name, ".json"))
	}
	if err := writeNew(name, firstFile); err != nil {
		return err
	}
	if !c.Bool("quiet") {
		fmt.Fprintf(p.Stderr, "%s is written. Set the addresses of your services in it, and start the gateway:\n  agent run --config %s\n", name, name)
	}
	return nil
}

// writeNew creates a file. It fails if the file exists.
func writeNew(name string, data []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return &command.Failure{Code: command.ExitFailure, Problem: fmt.Sprintf("%s exists, and stays as it is", name), Next: "agent init -", Cause: err}
	}
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}
