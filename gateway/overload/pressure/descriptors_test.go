package pressure

import (
	"os"
	"testing"
	"testing/synctest"

	"grapevine/internal/testing/testutil"
)

func TestDescriptorsAreCounted(t *testing.T) {
	testutil.NeedsLinux(t, "/proc")
	synctest.Test(t, func(t *testing.T) { // a listing takes no time here, so no pause follows it
		const opened = 50
		d := descriptorCount{dir: "/proc/self/fd"}
		measure := newMeter()
		kernel, listed := measure().kernel, d.list()
		for range opened {
			file, err := os.Open(os.DevNull)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
		}
		if got := measure().kernel - kernel; got != opened*socketBytes {
			t.Errorf("the charge has grown by %d bytes, want %d", got, opened*socketBytes)
		}
		if got := d.list() - listed; got != opened {
			t.Errorf("the listing has grown by %d, want %d", got, opened)
		}
		d.dir = "/proc/self/missing"
		if got := d.read(); got != listed+opened {
			t.Errorf("after a failure: got %d, want the last count, %d", got, listed+opened)
		}
	})
}
