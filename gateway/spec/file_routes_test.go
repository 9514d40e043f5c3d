package spec

import (
	"fmt"
	"slices"
	"testing"
)

// The routes fill several blocks, and their positions are compressed.
func TestRoutesOfALargeFile(t *testing.T) {
	const routes = 12_000
	backends := func(i int) []Address {
		return []Address{Address(fmt.Sprintf("http://a%d.test", i%7)), Address(fmt.Sprintf("http://b%d.test", i))}[:1+i%2]
	}
	text := []byte("routes:\n")
	for i := range routes {
		text = fmt.Appendf(text, "  r%d: {path: /p%d, backends: %s}\n", i, i, Encode(backends(i)))
	}
	file, err := ParseFiles(Input{Name: "large.yaml", Data: text})
	if err != nil || file.places.Packed.Size == 0 {
		t.Fatalf("got %v, want a file with compressed positions", err)
	}
	for _, r := range file.Routes {
		_ = append(r.Backends, "http://other.test")
	}
	for i := range routes {
		id := fmt.Sprint("r", i)
		r, fault := file.Routes[id], file.Locate(Fault{Key: "gateway/routes/" + id, Field: "path"})
		if string(r.Path) != fmt.Sprint("/p", i) || !slices.Equal(r.Backends, backends(i)) || fault.Line != i+2 {
			t.Fatalf("%s: got %s and %s in line %d", id, r.Path, r.Backends, fault.Line)
		}
	}
}
