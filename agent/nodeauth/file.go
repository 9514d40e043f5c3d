package nodeauth

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv"
)

// maxFile is the maximum size of the identity file, which usually has 2 KiB.
const maxFile = 64 << 10

// load reads the file at path. The error is fs.ErrNotExist if there is no file, or path is "".
func load(path string) (*holding, error) {
	if path == "" {
		return nil, fs.ErrNotExist
	}
	data, err := readSecret(path)
	if err != nil {
		return nil, err
	}
	h, err := decode(data)
	if newer, is := errors.AsType[*kv.NewerError](err); is {
		newer.Path, newer.What = path, "the identity"
		return nil, newer
	}
	if err != nil {
		return nil, fmt.Errorf("identity %q: %w; restore it from a backup, or remove it and join again", path, err)
	}
	return h, nil
}

// readSecret reads a file. It returns an error if other users may access the file.
func readSecret(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	defer file.Close()
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, fmt.Errorf("identity: %w", err)
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("identity %q: is not a regular file", path)
	case info.Mode().Perm() == 0o660: // what a kubelet makes of 0600
		return nil, fmt.Errorf("identity %q: has mode 0660, so its group can read its keys; run chmod 600 on it, and if someone may have read it, join again. "+
			"In Kubernetes, fsGroup sets this mode at each start: add fsGroupChangePolicy: OnRootMismatch to the pod's securityContext, "+
			"and run the chmod once in an init container with an image such as busybox", path)
	case info.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("identity %q: has mode %04o, so other users of this host may be able to read its keys; run chmod 600 on it, and if someone may have read it, join again",
			path, info.Mode().Perm())
	case info.Size() > maxFile:
		return nil, fmt.Errorf("identity %q: has %d bytes, at most %d are expected", path, info.Size(), maxFile)
	}
	data, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	return data, nil
}

// save writes h to the file atomically and durably. It does nothing if path is "".
func save(path string, h *holding) error {
	if path == "" {
		return nil
	}
	data, err := h.encode()
	if err == nil {
		err = diskwatch.WriteFile(path, data)
	}
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	return nil
}

// StoredGossipKeys returns the gossip keys in the identity file at path, or none if there is no file or the node is in no
// cluster.
func StoredGossipKeys(path string) ([][]byte, error) {
	h, err := load(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return h.gossip, nil
}
