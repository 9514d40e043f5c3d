// Package screen shows text that changes on the whole screen of a terminal, and reads single keys.
package screen

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/term"
)

// Control sequences of xterm, which all current terminals understand. enter switches to the alternate screen, hides
// the cursor and disables line wrapping. leave reverts this.
const (
	enter      = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leave      = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	home       = "\x1b[H"
	clearLine  = "\x1b[2K"
	resetStyle = "\x1b[0m"
)

// Screen is a terminal in full-screen mode. Its methods are not safe for concurrent use.
type Screen struct {
	// Keys receives the keys that the user presses.
	Keys chan Key
	// Resized receives a value when the screen must be drawn again.
	Resized chan os.Signal

	in, out *os.File
	before  *term.State // nil if no keys are read
	stop    context.CancelFunc
	reading sync.WaitGroup
	offset  int // number of lines that are scrolled out at the top
}

// Open switches the terminal out to full-screen mode until Close. It reads keys if in is a terminal. in may be nil.
func Open(in, out *os.File) (_ *Screen, err error) {
	s := &Screen{Keys: make(chan Key), Resized: make(chan os.Signal, 1), in: in, out: out, stop: func() {}}
	if in != nil && term.IsTerminal(int(in.Fd())) {
		if s.before, err = term.MakeRaw(int(in.Fd())); err != nil {
			return nil, fmt.Errorf("terminal: %w", err)
		}
		var ctx context.Context
		ctx, s.stop = context.WithCancel(context.Background())
		s.reading.Go(func() { s.readKeys(ctx) })
	}
	signal.Notify(s.Resized, syscall.SIGWINCH)
	_, _ = out.WriteString(enter) // Draw reports a terminal that is gone
	return s, nil
}

// Close restores the previous content and mode of the terminal. Errors are ignored: they mean that it is gone.
func (s *Screen) Close() {
	signal.Stop(s.Resized)
	s.stop()
	s.reading.Wait()
	_, _ = s.out.WriteString(leave)
	if s.before != nil {
		_ = term.Restore(int(s.in.Fd()), s.before)
	}
}

// size returns the width of the terminal, and the number of lines above the footer.
func (s *Screen) size() (width, lines int) {
	width, height, err := term.GetSize(int(s.out.Fd()))
	if err != nil || width == 0 || height == 0 { // serial lines and some containers report no size
		width, height = 80, 24
	}
	return width, height - 1
}

// Scroll moves the text for the next Draw, if key is a key for scrolling.
func (s *Screen) Scroll(key Key) {
	_, page := s.size()
	s.offset += map[Key]int{up: -1, "k": -1, down: 1, "j": 1, pageUp: -page, pageDown: page, " ": page}[key]
}

// Draw shows the part of text that fits, and footer in the last line. Both may contain colours.
func (s *Screen) Draw(text, footer string) error {
	width, page := s.size()
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	s.offset = max(0, min(s.offset, len(lines)-page))
	if len(lines) > page {
		footer += fmt.Sprintf("  arrows: scroll (%d-%d of %d)", s.offset+1, s.offset+page, len(lines))
	}
	var b strings.Builder
	b.WriteString(home)
	for i := s.offset; i < s.offset+page; i++ {
		b.WriteString(clearLine)
		if i < len(lines) {
			b.WriteString(cut(lines[i], width))
		}
		b.WriteString("\r\n")
	}
	_, err := s.out.WriteString(b.String() + clearLine + cut(footer, width))
	return err
}

// cut shortens a line to width characters, and marks the cut with >. Sequences for colours don't count.
func cut(line string, width int) string {
	inSequence, last := false, 0
	for i, r := range line {
		switch {
		case inSequence || r == '\x1b':
			inSequence = r != 'm'
		case width == 0:
			return line[:last] + resetStyle + ">"
		default:
			width, last = width-1, i
		}
	}
	return line
}
