package screen

import (
	"context"
	"regexp"

	"golang.org/x/sys/unix"
)

// Key contains the bytes that the terminal sends for a key, such as "q".
type Key string

// Interrupt is Ctrl-C. It causes no signal while a Screen reads keys.
const Interrupt Key = "\x03"

const (
	up       Key = "\x1b[A"
	down     Key = "\x1b[B"
	pageUp   Key = "\x1b[5~"
	pageDown Key = "\x1b[6~"
)

// keySyntax matches a control sequence or a single character.
var keySyntax = regexp.MustCompile(`(?s)\x1b\[[0-9;]*.|.`)

// pollMillis is the longest time that Close waits for readKeys.
const pollMillis = 50

// readKeys sends keys to s.Keys until ctx is done or the input ends. It polls, because a read can't be cancelled.
func (s *Screen) readKeys(ctx context.Context) {
	input, buffer := []unix.PollFd{{Fd: int32(s.in.Fd()), Events: unix.POLLIN}}, make([]byte, 256)
	for ctx.Err() == nil {
		if ready, err := unix.Poll(input, pollMillis); ready == 0 || err == unix.EINTR {
			continue
		}
		n, err := s.in.Read(buffer)
		if err != nil {
			return
		}
		for _, key := range keySyntax.FindAll(buffer[:n], -1) {
			select {
			case s.Keys <- Key(key):
			case <-ctx.Done():
			}
		}
	}
}
