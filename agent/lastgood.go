package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"grapevine/agent/api"
	"grapevine/gateway/spec"
	"grapevine/internal/base/diskwatch"
)

// lastGoodFile is the file in the data directory with the last accepted static configuration. Its variables are filled in,
// so it may contain secrets.
const lastGoodFile = "last-good.json"

// keepsLastGood reports whether KeepLastGood is set and there are static files to which it applies.
func (a *Agent) keepsLastGood() bool {
	return a.config.KeepLastGood && (len(a.config.ConfigFiles) > 0 || a.config.ConfigDir != "")
}

// saveLastGood saves an accepted configuration. A failure is only logged, because it doesn't affect what is served now.
func (a *Agent) saveLastGood(file *spec.File) {
	if !a.keepsLastGood() || file.SaysNothing() {
		return
	}
	previous, done := a.lastGoodSaved, make(chan struct{})
	a.lastGoodSaved = done
	go func() { // ends when the disk responds
		defer close(done)
		if previous != nil {
			<-previous
		}
		if err := diskwatch.WriteFile(a.dir.file(lastGoodFile), file.Encode()); err != nil {
			a.logger.Error("the configuration can't be saved for --keep-last-good", "err", err)
		}
	}()
	select {
	case <-done:
	case <-time.After(diskwatch.HangAfter): // further reloads must not wait for the disk
		a.logger.Warn("the configuration is not saved for --keep-last-good yet", "err", diskwatch.ErrHangs)
	}
}

// readStart reads the static files at the start. If they are rejected, it returns the last good configuration, if there is
// one.
func (a *Agent) readStart() (*spec.File, settings, error) {
	file, s, err := a.readOwnFiles()
	if err != nil {
		return a.fallBack(err)
	}
	return file, s, nil
}

// readOwnFiles is readStart without the fallback.
func (a *Agent) readOwnFiles() (*spec.File, settings, error) {
	file, s, err := a.config.readFiles()
	if err != nil {
		return nil, settings{}, err
	}
	if err := a.checkEmptied(file); err != nil {
		return nil, settings{}, exit(exitInvalid, err)
	}
	return file, s, nil
}

// checkEmptied compares the files with the last good configuration, as a reload compares them with the one in use.
func (a *Agent) checkEmptied(file *spec.File) error {
	if !a.keepsLastGood() || !file.MayBeEmptied() || !a.hasLastGood() {
		return nil
	}
	before, _, err := readLastGood(a.lastGoodPath())
	if err != nil {
		return fmt.Errorf("--keep-last-good: a configuration file is empty or missing, and the saved copy can't tell whether it was before: "+
			"if that is intended, write routes: {}, or delete %s: %w", a.lastGoodPath(), err)
	}
	return file.Emptied(before)
}

func (a *Agent) lastGoodPath() string { return filepath.Join(a.config.dataDir(), lastGoodFile) }

func (a *Agent) hasLastGood() bool {
	_, err := os.Stat(a.lastGoodPath())
	return err == nil
}

// fallBack returns the last good configuration if KeepLastGood applies and refused is an error in a static file. Otherwise
// it returns refused.
func (a *Agent) fallBack(refused error) (*spec.File, settings, error) {
	var code interface{ ExitCode() int }
	if !a.keepsLastGood() || a.lastGood.Load() != nil || !errors.As(refused, &code) || code.ExitCode() != exitInvalid {
		return nil, settings{}, refused
	}
	file, saved, err := readLastGood(a.lastGoodPath())
	if err != nil {
		return nil, settings{}, exit(exitInvalid, errors.Join(refused, fmt.Errorf("--keep-last-good: there is no saved configuration to fall back to: %w", err)))
	}
	s, err := a.config.resolve(file)
	if err != nil {
		return nil, settings{}, errors.Join(refused, err)
	}
	a.lastGood.Store(&api.LastGood{SavedAt: saved, Error: refused.Error()})
	a.logger.Error("the configuration files were rejected; serving the last good configuration", "savedAt", saved.Format(time.RFC3339), "err", refused)
	return file, s, nil
}

func readLastGood(path string) (file *spec.File, saved time.Time, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, saved, fmt.Errorf("%s does not exist: no start with this flag has accepted a file yet", path)
	}
	if err != nil {
		return nil, saved, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, saved, err
	}
	file, err = spec.ParseFilled(spec.Input{Name: path, Data: data})
	return file, info.ModTime(), err
}
