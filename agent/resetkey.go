package agent

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"grapevine/internal/base/diskwatch"
)

// resetKey returns the key of stateless resets for HTTP/3, or nil if the node can't keep one across a restart.
func (a *Agent) resetKey() *[32]byte {
	if a.dir == nil {
		return nil
	}
	path := a.dir.file("reset.key")
	secret, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(secret) != sha256.Size {
		secret = make([]byte, sha256.Size)
		rand.Read(secret)
		err = diskwatch.WriteFile(path, secret)
	}
	if err != nil {
		a.logger.Warn("HTTP/3 clients will notice a crash only after their idle timeout; make the file readable and writable", "file", path, "err", err)
		return nil
	}
	// A node with the key of another could be made to end that node's connections (RFC 9000 §21.11). So the key also
	// depends on what differs between nodes whose data directories are copies of one.
	host, _ := os.Hostname()
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%q %q %q %s", a.id, a.settings.node, host, a.listeners.http3.LocalAddr())
	return (*[32]byte)(mac.Sum(nil))
}
