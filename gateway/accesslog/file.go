package accesslog

import (
	"os"
	"syscall"
)

// Open returns a logger that appends to a file, and creates it again when it has been moved or deleted. Run closes it.
func Open(path string) (*Logger, error) {
	f := &file{path: path}
	l := New(f)
	l.file = f
	return l, f.open()
}

// HasFile reports whether the logger is from Open. l may be nil.
func (l *Logger) HasFile() bool { return l != nil && l.file != nil }

type file struct {
	path string
	out  *os.File
	info os.FileInfo // of out
	torn bool        // a full disk has taken only a part of the last line
}

func (f *file) open() (err error) {
	f.close()
	*f = file{path: f.path}
	// Without O_NONBLOCK, a pipe without a reader would keep the node from starting.
	f.out, err = os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o640)
	if err == nil {
		f.info, err = f.out.Stat()
	}
	return err
}

func (f *file) close() { f.out.Close() }

func (f *file) Write(lines []byte) (n int, err error) {
	if now, _ := os.Stat(f.path); !os.SameFile(now, f.info) {
		err = f.open()
	} else if f.torn {
		_, err = f.out.WriteString("\n")
	}
	if err == nil {
		n, err = f.out.Write(lines)
		f.torn = n > 0 && lines[n-1] != '\n'
	}
	return n, err
}
