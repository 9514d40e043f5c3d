// Package cli implements the commands of the agent program. They send requests to the agent's HTTP API, and print
// the responses as tables or JSON.
//
// This package has the tree of commands, their help and their completion. Each group of commands has a package in internal,
// and each command its own file there. A command parses its arguments, sends one or two requests to the agent, and prints data on
// stdout and everything else on stderr, so that its output can be piped. Errors are of type command.Failure, which contains
// the exit code, whether anything was written, and the next command to try. Package internal/command has what commands
// share.
//
// The package keeps no state between calls of Main, and Main may be called concurrently.
package cli
