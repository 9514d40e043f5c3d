package examples

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// A transcript is the console blocks of a Markdown page. They are run in one shell, as a reader would type them:
//
//   - A command without output below it must succeed. Its output is ignored.
//   - Otherwise its output must match. "..." stands for any text, or on a line of its own for any lines. Ids, times,
//     durations and the width of columns may differ.
//   - A command that only reads is repeated until it matches, because servers need a moment to start and to agree.
//   - A command that ends with & runs until the test ends, and its output is hidden.
//   - A YAML block that begins with a comment such as "# shop.yaml" is that file.
var (
	consoleBlock = regexp.MustCompile("(?ms)^```console\n(.*?)^```")
	commandLine  = regexp.MustCompile(`(?m)^\$ ((?:.*\\\n)*.*)\n((?:(?:[^$\n].*)?\n)*)`)
	yamlFile     = regexp.MustCompile("(?ms)^```yaml\n# (\\S+\\.yaml)\n(.*?)^```")
	onlyReads    = regexp.MustCompile(`^(curl|cat|grep|bin/grpc call|agent (status|members|doctor|problems|routes|clusters (list|show)|instances list|certs list|tail --recent|events|config diff))\b`)
	varying      = regexp.MustCompile(`\b[0-9a-f]{32}\b|\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?Z?|\b\d\d:\d\d:\d\d(\.\d+)?|\b(?:in|another) (\d+[hm])*[\d.]+ ?(ms|µs|s)\b|\b\w+ ago\b`)
	byJobNumber  = regexp.MustCompile(`\b(kill|wait)\b[^;|&]* %\d`)
	blanks       = regexp.MustCompile(`[ \t]+`)
)

// step is a command, and the output that the page shows for it.
type step struct{ command, output string }

func stepsOf(page string) (steps []step) {
	for _, block := range consoleBlock.FindAllStringSubmatch(page, -1) {
		for _, s := range commandLine.FindAllStringSubmatch(block[1], -1) {
			steps = append(steps, step{s[1], s[2]})
		}
	}
	return steps
}

// matches reports whether a command has printed what the page shows.
func (s step) matches(got string, succeeded bool) bool {
	if s.output == "" {
		return succeeded
	}
	var pattern strings.Builder
	for line := range strings.Lines(normalize(s.output)) {
		if line == "...\n" {
			pattern.WriteString(`(?:.*\n)*`)
		} else {
			pattern.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`))
		}
	}
	return regexp.MustCompile(`^` + pattern.String() + `$`).MatchString(normalize(got))
}

func normalize(output string) string {
	var b strings.Builder
	for line := range strings.Lines(strings.TrimRight(varying.ReplaceAllString(output, "*"), "\r\n")) {
		b.WriteString(strings.TrimSpace(blanks.ReplaceAllString(line, " ")) + "\n")
	}
	return b.String()
}

// shell is a running bash.
type shell struct {
	t        *testing.T
	dir      string
	commands io.Writer
	statuses *bufio.Reader
	clients  []*shell // if set, each of them sends the requests
}

// startShell starts a shell in dir, whose directory bin is in the PATH. All its processes are killed after the test.
func startShell(t *testing.T, dir string, env ...string) *shell {
	t.Helper()
	testutil.UsesSources(t)
	return startShellWith(t, exec.Command(testutil.Tool(t, "bash")), dir, env...)
}

func startShellWith(t *testing.T, cmd *exec.Cmd, dir string, env ...string) *shell {
	t.Helper()
	cmd.Dir, cmd.SysProcAttr = dir, testutil.Bound(&syscall.SysProcAttr{Setpgid: true})
	cmd.Env = slices.Concat(os.Environ(), environmentOfTools, []string{"PATH=" + filepath.Join(dir, "bin") + ":" + os.Getenv("PATH")}, env)
	commands, err := cmd.StdinPipe()
	must(t, err)
	statuses, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	kill := func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	hung := time.AfterFunc(3*waitTimeout, kill)
	t.Cleanup(func() {
		hung.Stop()
		kill()
		cmd.Wait()
		if log, _ := os.ReadFile(filepath.Join(dir, ".background")); t.Failed() {
			t.Logf("the commands in the background said\n%s", log)
		}
	})
	return &shell{t: t, dir: dir, commands: commands, statuses: bufio.NewReader(statuses)}
}

// run runs a command, and returns both of its outputs.
func (s *shell) run(command string) (output string, succeeded bool) {
	s.t.Helper()
	file := ".output"
	if strings.HasSuffix(command, "&") {
		file = ".background"
	}
	os.Remove(filepath.Join(s.dir, ".output")) // the jobs of an earlier loop may still write to it
	fmt.Fprintf(s.commands, "{ %s\n} >>%s 2>&1 </dev/null; echo $?\n", command, file)
	status, err := s.statuses.ReadString('\n')
	text, _ := os.ReadFile(filepath.Join(s.dir, ".output"))
	if err != nil {
		s.t.Fatalf("$ %s\nhas ended the shell or hangs, after\n%s", command, text)
	}
	return string(text), status == "0\n"
}

// play writes the files of a page, and runs its commands.
func (s *shell) play(page string) {
	s.t.Helper()
	for _, file := range yamlFile.FindAllStringSubmatch(page, -1) {
		must(s.t, os.WriteFile(filepath.Join(s.dir, file[1]), []byte(file[2]), 0o600))
	}
	for _, step := range stepsOf(page) {
		if byJobNumber.MatchString(step.command) {
			s.t.Fatalf("$ %s\nrefers to a job by its number, which bash doesn't always reuse; use $!", step.command)
		}
		s.do(step)
	}
}

func (s *shell) do(step step) {
	s.t.Helper()
	if s.clients == nil || !strings.Contains(step.command, "curl ") {
		s.expect(step)
		return
	}
	for _, client := range s.clients {
		client.expect(step)
	}
}

func (s *shell) expect(step step) {
	s.t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; <-time.After(50 * time.Millisecond) {
		got, succeeded := s.run(step.command)
		if step.matches(got, succeeded) {
			return
		}
		if !onlyReads.MatchString(step.command) || time.Now().After(deadline) {
			s.t.Fatalf("$ %s\nprints\n%s\ninstead of\n%s", step.command, got, step.output)
		}
	}
}

func TestTranscriptsAreCompared(t *testing.T) {
	for _, tt := range []struct {
		shown, got      string
		succeeded, want bool
	}{
		{"", "anything\n", true, true},
		{"", "", false, false},
		{"a  b\n", "a b \r\n", true, true},
		{"a\n", "a\nb\n", true, false},
		{"a\n...\n", "a\nb\nc\n", true, true},
		{"...\nb\n", "a\nc\n", true, false},
		{"a ... c\n", "a b c", true, true},
		{"a ... c\n", "a\nb c\n", true, false},
		{"live in 3 ms\n", "live in 1.2 s\n", true, true},
		{"503\n", "200\n", true, false},
	} {
		if got := (step{output: tt.shown}).matches(tt.got, tt.succeeded); got != tt.want {
			t.Errorf("%q is shown, and %q is printed: matches is %t", tt.shown, tt.got, got)
		}
	}
}
