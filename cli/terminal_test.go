package cli

import (
	"bufio"
	"io"
	"os"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

func TestIsTerminal(t *testing.T) {
	_, terminal := openTerminal(t)
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if !command.IsTerminal(terminal) || command.IsTerminal(null) || command.IsTerminal(strings.NewReader("")) {
		t.Errorf("terminal %t, /dev/null %t, reader %t", command.IsTerminal(terminal), command.IsTerminal(null), command.IsTerminal(strings.NewReader("")))
	}
	t.Setenv("NO_COLOR", "")
	if !command.StyleFor(terminal, false).Colour || command.StyleFor(terminal, true).Colour || command.StyleFor(null, false).Colour {
		t.Error("colours are for terminals, and --no-color disables them")
	}
	t.Setenv("NO_COLOR", "yes")
	if command.StyleFor(terminal, false).Colour {
		t.Error("NO_COLOR has no effect")
	}
}

func TestRecursiveDeleteAsksForConfirmation(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	n := startNode(t)
	for _, test := range []struct {
		answer string
		exit   int
		left   string
	}{
		{"\n", command.ExitRefused, "app/a\napp/b\n"},
		{"no\n", command.ExitRefused, "app/a\napp/b\n"},
		{"\x04", command.ExitRefused, "app/a\napp/b\n"}, // the end of the input
		{"Yes\n", 0, ""},
	} {
		n.must("config set app/a 1")
		n.must("config set app/b 1")
		keyboard, terminal := openTerminal(t)
		p := &command.Program{Stdin: terminal, Stdout: io.Discard, Stderr: terminal}
		ended := make(chan int, 1)
		go func() {
			ended <- runProgram(t.Context(), p, []string{"config", "delete", "-r", "app", "--addr", n.address})
		}()
		asked, err := bufio.NewReader(keyboard).ReadString(']')
		if err != nil || asked != "delete app: 2 keys? [y/N]" {
			t.Fatalf("asked %q (%v)", asked, err)
		}
		io.WriteString(keyboard, test.answer)
		if exit := <-ended; exit != test.exit {
			t.Errorf("answer %q: exit %d, want %d", test.answer, exit, test.exit)
		}
		if r := n.must("config list app -o name"); r.stdout != test.left {
			t.Errorf("after answer %q the keys are %q", test.answer, r.stdout)
		}
	}
}
