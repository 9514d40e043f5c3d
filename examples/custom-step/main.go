// Command custom-step is a full node with one more step, which admits only the listed callers.
// docs/guides/embed.md shows how to build it.
package main

import (
	"errors"
	"os"
	"slices"

	"grapevine/cli"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
)

type settings struct {
	Callers []string `json:"callers"`
}

func onlyCallers(s settings) (exchange.Step, error) {
	if len(s.Callers) == 0 || slices.Contains(s.Callers, "") {
		return exchange.Step{}, errors.New("callers must list at least one name, and no empty one")
	}
	return exchange.Step{Request: func(x *exchange.Exchange) bool {
		if slices.Contains(s.Callers, x.Principal) {
			return true
		}
		x.Fail(exchange.Problem{Status: 403, Code: "caller_not_listed", Detail: "This route is for other callers."})
		return false
	}}, nil
}

var steps = []gateway.StepFactory{{Name: "only-callers", New: gateway.WithSettings(onlyCallers)}}

func main() {
	os.Exit(cli.MainWith(cli.Options{Steps: steps}, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
