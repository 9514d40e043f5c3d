package agenttest_test

import (
	"flag"
	"runtime/debug"
	"testing"
)

// TestMain raises the number of parallel tests, because those mostly wait for real clusters. Tests in fake time and tests
// with much traffic are not parallel: they would take the processor from these clusters.
func TestMain(m *testing.M) {
	if !raceEnabled { // with the race detector, even idle clusters are busy
		if err := flag.Set("test.parallel", "6"); err != nil { // unless it is set on the command line
			panic(err)
		}
	}
	debug.SetGCPercent(300) // trades memory for processor time
	m.Run()
}
