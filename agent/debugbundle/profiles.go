package debugbundle

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
)

// MaxProfile is the maximum duration of a CPU profile or an execution trace.
const MaxProfile = 5 * time.Minute

func runtimeFacts() map[string]any {
	return map[string]any{
		"collectedAt": time.Now().UTC(), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
		"cpus": runtime.NumCPU(), "gomaxprocs": runtime.GOMAXPROCS(0), "memoryLimit": debug.SetMemoryLimit(-1),
	}
}

// AddProfiles adds the goroutines, a heap profile, and a CPU profile if cpu is not 0. Profiles contain names of functions
// and counts, but no content of the memory.
func (b *Bundle) AddProfiles(ctx context.Context, cpu time.Duration) {
	add := func(file, profile string, format int) {
		var out bytes.Buffer
		if err := writeProfile(ctx, &out, profile, format, cpu); err != nil {
			b.Missing(file, err)
			return
		}
		b.files[file] = out.Bytes()
	}
	add("profiles/goroutines.txt", "goroutine", 1) // format 2 would contain the arguments of functions
	add("profiles/heap.pprof", "heap", 0)
	if cpu > 0 {
		add("profiles/cpu.pprof", "profile", 0)
	}
}

// writeProfile writes one of profileNames. format is the argument debug of pprof.Profile.WriteTo.
func writeProfile(ctx context.Context, w io.Writer, name string, format int, d time.Duration) error {
	start, stop := pprof.StartCPUProfile, pprof.StopCPUProfile
	switch name {
	case "profile":
	case "trace":
		start, stop = trace.Start, trace.Stop
	default:
		return pprof.Lookup(name).WriteTo(w, format)
	}
	if err := start(w); err != nil {
		return err
	}
	sleep.For(ctx, d)
	stop()
	return nil
}

var profileNames = []string{"allocs", "goroutine", "heap", "profile", "threadcreate", "trace"}

// ProfilePath is the prefix of the paths that ServeProfile handles.
const ProfilePath = "/debug/pprof/"

// ServeProfile serves profiles with the paths and parameters of net/http/pprof. That package is not used, because
// importing it registers the profiles and the command line in the http.DefaultServeMux of an embedding program.
func ServeProfile(w http.ResponseWriter, r *http.Request) {
	name, query := strings.TrimPrefix(r.URL.Path, ProfilePath), r.URL.Query()
	seconds, err := strconv.Atoi(cmp.Or(query.Get("seconds"), "30"))
	format := slices.Index([]string{"0", "1", "2"}, cmp.Or(query.Get("debug"), "0"))
	switch most := int(MaxProfile.Seconds()); {
	case name == "":
		fmt.Fprintln(w, strings.Join(profileNames, "\n"))
	case !slices.Contains(profileNames, name):
		http.Error(w, "no such profile; there are: "+strings.Join(profileNames, ", "), http.StatusNotFound)
	case query.Has("seconds") && name != "profile" && name != "trace":
		http.Error(w, "seconds: is only for profile and trace", http.StatusBadRequest)
	case err != nil || seconds < 1 || seconds > most:
		http.Error(w, fmt.Sprintf("seconds: must be a number from 1 to %d", most), http.StatusBadRequest)
	case format < 0:
		http.Error(w, "debug: must be 0, 1 or 2", http.StatusBadRequest)
	default:
		if err := writeProfile(r.Context(), w, name, format, time.Duration(seconds)*time.Second); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
}
