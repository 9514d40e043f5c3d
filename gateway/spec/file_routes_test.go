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
	if err != nil || file.positions.Packed.Size == 0 {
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

func TestClustersOfALargeFile(t *testing.T) {
	const clusters = 2*routesInBlock + 1
	text := []byte("clusters:\n")
	for i := range clusters {
		text = fmt.Appendf(text, "  c%d: {destinations: {a: 'http://a%d.test', b%d: {address: 'http://b.test', region: r%d}}}\n", i, i, i, i)
	}
	file, err := ParseFiles(Input{Name: "large.yaml", Data: text})
	if err != nil {
		t.Fatal(err)
	}
	for i := range clusters {
		want := fmt.Sprintf(`{"destinations":{"a":{"address":"http://a%d.test"},"b%d":{"address":"http://b.test","region":"r%d"}}}`, i, i, i)
		if got := Encode(file.Clusters[fmt.Sprint("c", i)]); string(got) != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

// Looking up each item of a list must not unpack the whole list each time.
func TestItemsOfALongListAreFoundInConstantTime(t *testing.T) {
	text := []byte("routes:\n  r:\n    path: /\n    respond: {}\n    ipDenyList:\n")
	for i := range 1000 {
		text = fmt.Appendf(text, "    - 10.%d.%d.0/24\n", i/256, i%256)
	}
	file, err := ParseFiles(Input{Name: "list.yaml", Data: text})
	if err != nil {
		t.Fatal(err)
	}
	var fault Fault
	allocations := testing.AllocsPerRun(10, func() {
		fault = file.Locate(Fault{Key: "gateway/routes/r", Field: "ipDenyList[999]"})
		file.Unfilled("gateway/routes/r", "ipDenyList[999]")
	})
	if fault.Line != 1005 || allocations > 100 {
		t.Errorf("line %d with %.0f allocations, want 1005 with few", fault.Line, allocations)
	}
}
