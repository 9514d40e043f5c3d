package debugbundle

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
)

const (
	maxLogLines = 1000
	maxLogLine  = 16 << 10 // bytes; enough for the stack of a panic
)

// Log keeps the latest lines of a log in JSON format. The zero value is ready for use.
type Log struct {
	mu    sync.Mutex // guards lines
	lines []string
}

// Write records one line. It never fails.
func (l *Log) Write(line []byte) (int, error) {
	kept := line
	if len(line) > maxLogLine {
		kept = fmt.Appendf(nil, `{"msg":"a long line was left out","bytes":%d}`, len(line))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == maxLogLines {
		l.lines = l.lines[1:]
	}
	l.lines = append(l.lines, string(kept))
	return len(line), nil
}

// AddLog adds the lines of a log.
func (b *Bundle) AddLog(l *Log) {
	const name = "log.jsonl"
	l.mu.Lock()
	lines := slices.Clone(l.lines)
	l.mu.Unlock()
	for _, line := range lines {
		var data []byte
		document, err := b.redactor.document([]byte(line), privateAttributes)
		if err == nil {
			data, err = json.Marshal(document)
		}
		if err != nil {
			b.Missing(name, err)
			continue
		}
		b.files[name] = append(append(b.files[name], data...), '\n')
	}
}
