package testutil

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Log collects the output of a logger or a process, and can be read at the same time. The zero value is empty.
type Log struct {
	complete <-chan struct{} // is closed at the end of the process that writes the log, if Start has made it

	mu   sync.Mutex // guards text
	text strings.Builder
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Count returns how often part occurs.
func (l *Log) Count(part string) int { return strings.Count(l.String(), part) }

// Lines returns the lines that contain all parts.
func (l *Log) Lines(parts ...string) (found []string) {
	for line := range strings.Lines(l.String()) {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			found = append(found, line)
		}
	}
	return found
}

// Await waits until the log contains part. For the log of a Process, it ends the test as soon as the process has ended.
func (l *Log) Await(t testing.TB, part string) {
	t.Helper()
	for deadline := time.Now().Add(Timeout); ; <-time.After(time.Millisecond) {
		isComplete := isClosed(l.complete)
		if strings.Contains(l.String(), part) {
			return
		}
		if isComplete || time.Now().After(deadline) {
			t.Fatalf("%q was not logged:\n%s", part, l)
		}
	}
}
