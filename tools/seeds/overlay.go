package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// edit replaces each occurrence of a text in a file of Go's sources.
type edit struct{ file, old, new string }

// edits make the order of goroutines in a synctest bubble depend only on GRAPEVINE_SEED, if there is one processor.
var edits = []edit{
	// Hash functions, and the maps that packages initialize, are the same in each process.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"},

	// A bubble has one generator, on whichever thread it runs. It decides the order of maps, select cases and equal timers.
	{"runtime/synctest.go", "bubble.now = synctestBaseTime", "bubble.now = synctestBaseTime; replayInit()"},
	{"runtime/rand.go", "func rand() uint64 {", "func rand() uint64 { if getg().bubble != nil { return replayRand() }"},
	{"runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = bootstrapRand()"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(replayRand())"},

	// Real time preempts no goroutine, not even in a system call, and puts no mutex into starvation mode.
	{"runtime/proc.go", "if retake(now) != 0 {", "if false {"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "func internal_sync_nanotime() int64 { return 1"},

	// Goroutines outside the bubble don't change the order of those inside.
	{"runtime/proc.go", "if pp.schedtick%61 == 0 && !sched.runq.empty() {", "if false {"},
	{"runtime/proc.go", "if !haveSysmon && next {", "if gp.bubble == nil {"},

	// A full run queue would move its older half behind the rest, at a moment that depends on those goroutines too.
	// Instead, the global queue continues the local one.
	{"runtime/proc.go", "if t-h < uint32(len(pp.runq)) {", "if t-h < uint32(len(pp.runq)) && sched.runq.empty() {"},
	{"runtime/proc.go", "if runqputslow(pp, gp, h, t) {", "lock(&sched.lock); globrunqput(gp); unlock(&sched.lock); if true {"},

	// Addresses differ between processes. A select starts its timers in the order of their channels, so these get numbers.
	{"runtime/chan.go", "\tlock mutex\n", "\tlock mutex; number uintptr\n"},
	{"runtime/chan.go", "c.dataqsiz = uint(size)", "c.dataqsiz = uint(size); c.number = replayChannels.Add(1)"},
	{"runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.number"},

	// Keys of maps that may be addresses all get the same hash. A table with such keys can't be split.
	// So a map with more than 7,168 of them would grow without end.
	{"internal/runtime/maps/map.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime_fast32.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime_fast64.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/table.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/table.go", "const maxTableCapacity = 1024", "const maxTableCapacity = 8192"},
}

// additions are appended to their files. The generator is SplitMix64.
var additions = map[string]string{
	"runtime/chan.go": `
var replayChannels atomic.Uintptr
`,
	"runtime/rand.go": `
var replayState uint64

func replayInit() {
	replayState = 0
	for _, digit := range gogetenv("GRAPEVINE_SEED") {
		replayState = replayRand() + uint64(digit)
	}
}

//go:nosplit
func replayRand() uint64 {
	replayState += 0x9e3779b97f4a7c15
	x := replayState
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
`,
	"internal/runtime/maps/map.go": `
func replayHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	switch typ.Key.Kind() {
	case abi.Pointer, abi.Chan, abi.Interface:
		return 0
	}
	return typ.Hasher(key, seed)
}
`,
}

// writeOverlay writes edited copies of the files of goroot into dir, and returns the file for go's flag -overlay.
func writeOverlay(goroot, dir string) (string, error) {
	texts := map[string]string{}
	for _, e := range edits {
		if texts[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(goroot, "src", e.file))
			if err != nil {
				return "", fmt.Errorf("%w: adapt tools/seeds/overlay.go to this version of Go", err)
			}
			texts[e.file] = string(text)
		}
		if !strings.Contains(texts[e.file], e.old) {
			return "", fmt.Errorf("%s has no line with %q: adapt tools/seeds/overlay.go to this version of Go", e.file, e.old)
		}
		texts[e.file] = strings.ReplaceAll(texts[e.file], e.old, e.new)
	}
	copies := map[string]string{}
	for file, text := range texts {
		path := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(path, []byte(text+additions[file]), 0o644); err != nil {
			return "", err
		}
		copies[filepath.Join(goroot, "src", file)] = path
	}
	index, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, index, 0o644)
}
