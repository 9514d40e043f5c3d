package restart

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	checkTimeout = time.Minute
	// leftoverTimeout limits the wait for the descriptors of a process that has ended. A child of it may still have them.
	leftoverTimeout = time.Second
	maxOutput       = 16 << 10
)

// check runs the installed program with the arguments of the start and --check.
func (p *Process) check(ctx context.Context) error {
	link, theirs, err := openPair()
	if err != nil {
		return err
	}
	defer link.Close()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var output lastBytes
	cmd := exec.CommandContext(ctx, p.path)
	cmd.Args = slices.Concat(p.args, []string{"--check"})
	cmd.Env = environment()
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.WaitDelay = leftoverTimeout
	err = cmd.Run()
	theirs.Close()
	if ctx.Err() == context.DeadlineExceeded {
		err = fmt.Errorf("no result within %s", checkTimeout)
	}
	if err != nil {
		return failure(CheckFailed, "the check of %s has failed (%v)\n%s", p.path, err, strings.TrimSpace(string(output)))
	}
	_ = link.Conn.(interface{ CloseRead() error }).CloseRead() // so that receive returns only what has arrived
	if first, _ := link.receive(); first.Hello == nil {
		return failure(Unsupported, "%s can't take over from a running process; %s", p.path, useManager)
	}
	return nil
}

// lastBytes keeps the end of an output, which has the error.
type lastBytes []byte

func (b *lastBytes) Write(p []byte) (int, error) {
	all := append(*b, p...)
	*b = all[max(0, len(all)-maxOutput):]
	return len(p), nil
}
