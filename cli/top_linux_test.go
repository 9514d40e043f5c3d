//go:build !portable

package cli

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/cli/internal/command"
)

func TestTopOnATerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	for key, exit := range map[string]int{"q": 0, "\x03": 130} {
		keyboard, terminal := openTerminal(t)
		if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 10, Col: 40}); err != nil {
			t.Fatal(err)
		}
		defer time.AfterFunc(5*time.Minute, func() { terminal.Close() }).Stop() // ends the reads below
		p, address := &command.Program{Stdin: terminal, Stdout: terminal, Stderr: io.Discard}, inTurn(t, someStats, someStats, "")
		ended := make(chan int, 1)
		go func() { ended <- runProgram(t.Context(), p, []string{"top", "--interval", "1h", "--addr", address}) }()
		output := bufio.NewReader(keyboard)
		for _, step := range []struct{ keys, want string }{
			{"", "2 of 3 nodes reporting, revision 7, led\x1b[0m>\r\n"},
			{"\x1b[6~", "ROUTE (by requests)"}, // page down
			{"s", "ROUTE (by errors)"},
			{"s", "trying again"},
			{key, "\x1b[?1049l"}, // the previous screen is restored
		} {
			io.WriteString(keyboard, step.keys)
			for shown := ""; !strings.HasSuffix(shown, step.want); {
				r, _, err := output.ReadRune()
				if shown += string(r); err != nil {
					t.Fatalf("after the keys %q: got %q, want %q", step.keys, shown, step.want)
				}
			}
		}
		if got := <-ended; got != exit {
			t.Errorf("key %q: exit %d, want %d", key, got, exit)
		}
		if mode, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
			t.Errorf("the terminal is still in raw mode (%v)", err)
		}
	}
}
