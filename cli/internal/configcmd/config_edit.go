package configcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

var Edit = command.Command{
	Name: "edit", OnNode: true, Usage: "change a value in an editor", ArgsUsage: "KEY",
	Description: "Opens the value in $VISUAL, $EDITOR or vi: as YAML under gateway/, and otherwise as it is. The result is only written\n" +
		"if nobody has changed the key meanwhile. If it can't be written, your text stays in a file. An empty file cancels the edit.",
	Flags: []command.Flag{command.DryRunFlag, command.AcceptFlag, command.MessageFlag, command.WaitFlag}, Run: runConfigEdit,
}

// draft is a value that is being edited in a temporary file. Only the user may read the file.
type draft struct {
	key, path string
	free      bool   // the key is not under gateway/, so its value has no schema and is edited as it is
	secret    bool   // the value contains secrets
	original  []byte // the file's content before the edit
}

// leadingComments matches the comment lines at the beginning of a text. They are removed from a value with secrets, because a text
// that doesn't begin with a field is taken to be the secret itself.
var leadingComments = regexp.MustCompile(`\A(\s*#.*\n?)+`)

func runConfigEdit(s *command.Session) error {
	r, err := s.WriteTo(endpoint.PutKey, s.Arg())
	if err != nil {
		return err
	}
	s.AddAccepted(r.Query)
	var stored api.Envelope
	read := command.DetailRequest(r.Key)
	if err := s.Fetch(read, &stored); err != nil {
		return err
	}
	if err := command.Compare(r.Header, stored.ModRev); err != nil {
		return err
	}
	read.Query = nil // without the envelope, the value keeps its layout
	text, err := s.Agent.Do(s.Context, read)
	if err != nil {
		return err
	}
	d, err := newDraft(stored, text)
	if err != nil {
		return err
	}
	w, err := edit(s, d, r)
	for command.ExitCode(err) == command.ExitInvalid && s.CanAsk() {
		command.AsFailure(err).Tell(s.Stderr, command.StyleFor(s.Stderr, s.Bool("no-color")), command.Writes)
		if s.Confirm("edit it again") != nil {
			break
		}
		w, err = edit(s, d, r)
	}
	if err == nil && w != nil && s.Bool("dry-run") {
		defer s.Say("your text is in %s", d.path)
	} else if err = d.finish(err, stored.ModRev); err != nil {
		return err
	}
	if w == nil {
		s.Say("no changes: nothing to write")
		return nil
	}
	return printWritten(s, *w)
}

// newDraft writes a temporary file with text, the stored value of e. A value under gateway/ is converted to YAML.
func newDraft(e api.Envelope, text []byte) (draft, error) {
	d := draft{key: e.Key, free: !kv.Under("gateway", kv.Key(e.Key)), original: text}
	d.secret = kv.Under("gateway/secrets", kv.Key(e.Key)) || kv.Under("gateway/certs", kv.Key(e.Key))
	if value, err := command.DecodeJSON(d.original); err == nil && !d.free {
		heading := command.When(!d.secret, fmt.Sprintf("# %s at revision %s\n", e.Key, command.ShortRev(e.ModRev)))
		d.original = command.AppendYAML([]byte(heading), value)
	}
	file, err := os.CreateTemp("", "grapevine-*"+command.When(!d.free, ".yaml"))
	if err != nil {
		return d, err
	}
	d.path = file.Name()
	_, err = file.Write(d.original)
	return d, errors.Join(err, file.Close())
}

// edit runs the editor, and writes the draft with the request r. The result is nil if the draft is unchanged or empty.
func edit(s *command.Session, d draft, r command.Request) (*api.Written, error) {
	// The shell splits the variable, as for git. So it may contain arguments, such as "code --wait".
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", d.path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.Stdin, s.Stdout, s.Stderr
	if err := cmd.Run(); err != nil {
		return nil, command.Failed("editor %q: %v", editor, err).Try("another editor in VISUAL or EDITOR")
	}
	v, err := command.ReadValue("@"+d.path, nil)
	if d.secret {
		v.Data = leadingComments.ReplaceAll(v.Data, nil)
	}
	if err != nil || bytes.Equal(v.Data, d.original) || len(bytes.TrimSpace(v.Data)) == 0 {
		return nil, err
	}
	if _, err := spec.Decode(d.key, v.Data, v.Form); err != nil {
		return nil, command.Faulty(d.key, err)
	}
	r.Body = v.Data
	r.Header.Set("Content-Type", v.ContentType(d.free))
	var w api.Written
	return &w, s.Fetch(r, &w)
}

// finish cleans up after an edit that has ended with err, and returns the error to report. It removes the file, unless that has
// changes which were not written. In that case, the error says where the file is and how to continue. rev is the revision that was
// edited.
func (d draft) finish(err error, rev string) error {
	if text, unread := userinput.ReadFile(d.path, int64(len(d.original))); err == nil || errors.Is(unread, fs.ErrNotExist) || unread == nil && bytes.Equal(text, d.original) {
		os.Remove(d.path) // a leftover temporary file doesn't change the outcome
		return err
	}
	f := *command.AsFailure(err)
	f.Details = append(f.Details, "your text is in "+d.path)
	f.Next = fmt.Sprintf("agent config set %s @%s", d.key, d.path)
	if len(f.Unaccepted) > 0 {
		f.Next += " --cas " + rev + " " + acceptFlags(f.Unaccepted)
	}
	if f.Code == command.ExitConflict {
		f.Next = "agent config history --diff -n 1 " + d.key
	}
	return &f
}
