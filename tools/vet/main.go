// Vet runs the checks of go vet. It reads all packages from their source, and so needs no compiled dependencies.
// Without a build cache, that takes a fraction of the time of go vet.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
