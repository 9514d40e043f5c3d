package agent

import (
	"crypto/rand"
	"path/filepath"

	"grapevine/agent/nodeauth"
	"grapevine/agent/secrets"
)

// openSecrets reads the keys that encrypt the secrets in the store. It must be called before the first table is
// built, which needs the secrets. A node that keeps everything in memory uses a random key.
func (a *Agent) openSecrets() (err error) {
	if a.settings.dataDir == "" {
		key := make([]byte, 32)
		rand.Read(key)
		a.secrets, err = secrets.NewBox(key)
		return err
	}
	keys, err := nodeauth.StoredGossipKeys(filepath.Join(a.settings.dataDir, "identity"))
	if err != nil {
		return err
	}
	a.secrets, err = secrets.NewBox(keys...)
	return err
}
