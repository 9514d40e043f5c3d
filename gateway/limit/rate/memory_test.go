package rate

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"grapevine/gateway/overload/pressure"
)

func TestMemoryLimit(t *testing.T) {
	real, used := usedMemory, 95
	defer func() { usedMemory = real }()
	usedMemory = func() int { return used }
	var m memory
	start := time.Now()
	if !m.exceeds(90, start) || m.exceeds(95, start) {
		t.Error("95 % must exceed 90 %, and not 95 %")
	}
	used = 50
	if !m.exceeds(90, start.Add(checkEvery-1)) || m.exceeds(90, start.Add(checkEvery)) {
		t.Error("the result must be kept for checkEvery, and then change")
	}
}

func TestUsedMemory(t *testing.T) {
	before := debug.SetMemoryLimit(math.MaxInt64)
	defer debug.SetMemoryLimit(before)
	if used := usedMemory(); used != 0 {
		t.Errorf("without a limit: %d %%", used)
	}
	data := make([]byte, 64<<20)
	runtime.GC() // the runtime counts live memory at the end of a collection
	debug.SetMemoryLimit(640 << 20)
	if used := usedMemory(); used < 10 || used > 30 {
		t.Errorf("64 of 640 MiB, and a little more, are %d %%", used)
	}
	pressure.SetNominalLimit(640 << 20)
	defer pressure.SetNominalLimit(0)
	debug.SetMemoryLimit(128 << 20)
	if used := usedMemory(); used < 10 || used > 30 {
		t.Errorf("while the runtime's limit is reduced, they are %d %%", used)
	}
	runtime.KeepAlive(data)
}
