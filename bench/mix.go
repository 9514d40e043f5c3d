//go:build linux

package main

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"grapevine/bench/internal/wire"
)

// The sizes of the mix grow by a constant factor, so that no threshold of a proxy can fit them.
const (
	mixCount    = 32
	mixSmallest = 300
	mixLargest  = 150_000
)

// mixSources are files of this repository. Each document is a part of one, or of a list of orders.
var mixSources = []string{"agent/ui/dist/main.js", "agent/ui/dist/main.css", "docs/reference/schema.json", "docs/images/dashboard-routes.png"}

// nginxTypes has the media types of the mix.
const nginxTypes = "types { application/json json; text/javascript js; text/css css; image/png png; }\n"

// compressedTypes are those media types of the mix that each proxy compresses.
const compressedTypes = "application/json text/javascript text/css"

type document struct {
	path string
	data []byte
}

// readMix returns the documents for the rows with gzip, files and cache hits, in the order of the requests.
func readMix() ([]document, error) {
	sources := []document{{"orders.json", wire.Orders(2 * mixLargest)}}
	for _, name := range mixSources {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("%w: run the benchmark in the root of the repository", err)
		}
		sources = append(sources, document{name, data})
	}
	random := rand.New(rand.NewPCG(1, 2))
	var mix []document
	for turn := 0; len(mix) < mixCount; turn++ {
		source := sources[turn%len(sources)]
		size := int(math.Round(mixSmallest * math.Pow(mixLargest/mixSmallest, float64(len(mix))/(mixCount-1))))
		if size < len(source.data) {
			from := random.IntN(len(source.data) - size)
			mix = append(mix, document{fmt.Sprint("/assets/", size, filepath.Ext(source.path)), source.data[from : from+size]})
		}
	}
	random.Shuffle(len(mix), func(i, j int) { mix[i], mix[j] = mix[j], mix[i] })
	return mix, nil
}

// writeSite writes the mix as a deploy does: into the directory of a release, to which the link "current" leads.
func (p *plan) writeSite() (err error) {
	p.mix, err = readMix()
	if err != nil {
		return err
	}
	release := p.site(work{})
	err = errors.Join(os.MkdirAll(filepath.Join(release, "assets"), 0o755), os.Symlink(release, p.site(work{linked: true})))
	for _, d := range p.mix {
		err = errors.Join(err, os.WriteFile(filepath.Join(release, d.path), d.data, 0o644))
	}
	if !p.run.Smoke {
		time.Sleep(3 * time.Second) // Grapevine doesn't cache files that have just changed
	}
	return err
}

// site returns the directory with the mix.
func (p *plan) site(w work) string {
	if w.linked {
		return filepath.Join(p.dir, "site", "current")
	}
	return filepath.Join(p.dir, "site", "releases", "1")
}

// paths returns the paths that each client requests in turn. The row with gzip has only what all proxies compress.
func (p *plan) paths(w work) (paths []string) {
	if !w.mixed() {
		return []string{w.path()}
	}
	for _, d := range p.mix {
		compressed := len(d.data) > 1024 && filepath.Ext(d.path) != ".png"
		inSmallerHalf := len(d.data)*len(d.data) < mixSmallest*mixLargest
		if (compressed || !w.features) && (inSmallerHalf || !w.smallHalf) {
			paths = append(paths, d.path)
		}
	}
	return paths
}

// mixRequests returns the number of requests in a slice. Each connection asks for each path equally often, so that a slow
// proxy gets the same sizes as a fast one.
func (p *plan) mixRequests(w work, duration time.Duration) int {
	usual := 50 * time.Microsecond
	if w.features {
		usual *= 8
	}
	round := w.conns * len(p.paths(w))
	return round * max(1, int(duration/usual)/round)
}
