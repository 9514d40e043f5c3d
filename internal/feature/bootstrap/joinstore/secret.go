package joinstore

import (
	"cmp"
	"context"
	"crypto/rand"

	"grapevine/internal/feature/bootstrap"
)

// Secret returns the secret of --bootstrap-expect, and generates it if p has none. In a Secret, its key is "secret".
func Secret(ctx context.Context, p Place) (string, error) {
	secret, err := p.update(ctx, "secret", func(present string) (string, error) {
		return cmp.Or(present, rand.Text()+rand.Text()), nil
	})
	if err = cmp.Or(err, bootstrap.CheckSecret(secret)); err != nil {
		return "", err
	}
	return secret, nil
}
