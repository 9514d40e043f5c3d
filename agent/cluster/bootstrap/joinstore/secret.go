package joinstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"grapevine/agent/cluster/bootstrap"
)

// Secret returns the secret of --bootstrap-expect, and generates it if p has none. In a Secret, its key is "secret".
func Secret(ctx context.Context, p Location) (string, error) {
	secret, err := p.update(ctx, "secret", func(present string) (string, error) {
		return cmp.Or(present, rand.Text()+rand.Text()), nil
	})
	if err = cmp.Or(err, bootstrap.CheckSecret(secret)); err != nil {
		return "", err
	}
	return secret, nil
}

// CheckSecret returns an error if Secret could not use a file. It writes nothing, and doesn't check other places.
func CheckSecret(p Location) error {
	path, isFile := strings.CutPrefix(string(p), "file:")
	if !isFile {
		return nil
	}
	_, err := updateFile(path, func(present string) (string, error) {
		if present == "" {
			return "", unix.Access(filepath.Dir(path), unix.W_OK|unix.X_OK)
		}
		return present, bootstrap.CheckSecret(present)
	})
	return err
}
