package cluster

import "testing"

func TestWhenADiskIsFull(t *testing.T) {
	const MiB, GiB = 1 << 20, 1 << 30
	for _, test := range []struct{ size, needed uint64 }{
		{100 * MiB, 25 * MiB},
		{GiB, 64 * MiB},
		{25 * GiB, 512 * MiB},
		{250 * GiB, GiB},
		{10_000 * GiB, GiB},
	} {
		for free, want := range map[uint64]bool{test.needed: false, test.needed - 1: true} {
			disk := func(string) (size, left uint64, err error) { return test.size, free, nil }
			if got := newCapacity(nil, Options{Dir: t.TempDir(), Disk: disk}, nil).full(); got != want {
				t.Errorf("%d of %d bytes are free: full = %t, want %t", free, test.size, got, want)
			}
		}
	}
}
