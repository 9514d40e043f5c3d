package announcecmd

import (
	"bufio"
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"grapevine/cli/internal/command"
)

func TestStubbornProcessOfTheGroupIsKilled(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	c, err := startChild(&command.Program{Stdout: in}, []string{"sh", "-c", "trap '' TERM; (sleep 60; echo survived) &"}, nil)
	in.Close()
	if err != nil {
		t.Fatal(err)
	}
	<-c.exited
	if !c.stopGroup(syscall.SIGTERM, nil, time.Millisecond) {
		t.Error("no kill was reported")
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); err != io.EOF {
		t.Errorf("got %q, %v; want the end of the output", line, err)
	}
}
