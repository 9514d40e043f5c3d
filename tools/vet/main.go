// Vet runs the checks of go vet, and one for tickers. It reads all packages from their source, and so needs no compiled dependencies.
// Without a build cache, that takes a fraction of the time of go vet.
package main

import (
	"slices"

	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(append(slices.Clone(vet.Suite), tickers)...) }
