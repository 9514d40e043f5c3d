package acme

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"grapevine/agent/secrets"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Prefix is the prefix of the keys with accounts, certificates and challenges. Their names and contents are the same as in
// the files of the library certmagic.
const Prefix = "cluster/acme/"

const (
	certificatesPrefix = Prefix + "certificates"
	serversPrefix      = Prefix + "acme" // accounts and challenges
	challengeFolder    = "/challenge_tokens/"
	locksPrefix        = "cluster/acme-locks" // left in the data of feature level 1
)

var (
	spelledOut = strings.NewReplacer(" ", "_", "+", "_plus_", "*", "wildcard_", ":", "-", "..", "")
	separators = strings.NewReplacer("/", "-", `\`, "-")
)

// safe returns a name as a segment of a key.
func safe(name string) string {
	name = spelledOut.Replace(strings.ToLower(strings.TrimSpace(name)))
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', '0' <= r && r <= '9', strings.ContainsRune("_@.-", r):
			return r
		}
		return -1
	}, name)
}

// authorityOf returns the segment that identifies the configured ACME server in keys, or "" if c is nil.
func authorityOf(c *Config) string {
	if c == nil {
		return ""
	}
	directory, err := url.Parse(c.directory())
	if err != nil {
		return safe(c.directory())
	}
	path := strings.Trim(separators.Replace(directory.Path), "-")
	if path == "" {
		return safe(directory.Host)
	}
	return safe(directory.Host + "-" + path)
}

// certificateKey returns the key of a certificate's files without their endings .crt, .key and .json.
func certificateKey(authority, host string) kv.Key {
	return kv.Key(certificatesPrefix + "/" + authority + "/" + safe(host) + "/" + safe(host))
}

func challengeKey(authority, host string) kv.Key {
	return kv.Key(serversPrefix + "/" + authority + challengeFolder + safe(host) + ".json")
}

// metadata is the content of a certificate's file with the ending .json.
type metadata struct {
	SANs       []string        `json:"sans,omitempty"`
	IssuerData json.RawMessage `json:"issuer_data,omitempty"` // an acme.Certificate
	Foreign    bool            `json:"foreign,omitempty"`     // ordered for a tenant or an announcement
}

// file is the value of a key below Prefix.
type file struct {
	Data     string    `json:"data"` // encrypted, because most files are secrets
	Modified time.Time `json:"modified"`
}

// seal returns the operations that store files. The key of each is name, followed by its ending in files.
func (m *Manager) seal(name kv.Key, files map[kv.Key][]byte) (ops []kv.Op, err error) {
	modified := m.o.Now()
	for ending, data := range xslices.ByKey(files) {
		sealed, err := m.o.Secrets.Seal(string(name+ending), data)
		if err != nil {
			return nil, err
		}
		ops = append(ops, putJSON(name+ending, file{Data: sealed, Modified: modified.UTC()}))
	}
	return ops, nil
}

// open decrypts a file.
func open(box *secrets.Box, entry kv.Entry) (data []byte, modified time.Time, err error) {
	var f file
	if err := json.Unmarshal(entry.Value, &f); err != nil {
		return nil, modified, fmt.Errorf("%s: %w", entry.Key, err)
	}
	data, err = box.Open(string(entry.Key), f.Data)
	return data, f.Modified, err
}

// load returns the content of a file, or nil if it is missing or can't be decrypted. Both have the same remedy: the
// leader replaces the file.
func (m *Manager) load(view kv.View, key kv.Key) (data []byte, modified time.Time) {
	if entry, there := view.Get(key); there {
		data, modified, _ = open(m.o.Secrets, entry)
	}
	return data, modified
}

const (
	// writeTimeout limits one attempt to write, and writeFor all attempts together.
	writeTimeout = 10 * time.Second
	writeFor     = 10 * time.Minute
	// lastMoment is how long a write or the removal of a DNS record may delay the end of Run.
	lastMoment = 3 * time.Second
)

// write executes operations in one transaction. While that fails, for example without a quorum, it tries again. It
// makes one attempt even if ctx is done.
func (m *Manager) write(ctx context.Context, what string, ops ...kv.Op) (kv.Rev, error) {
	lasting, cancel := outlast(ctx)
	defer cancel()
	for began := time.Now(); ; {
		attempt, cancel := context.WithTimeout(lasting, writeTimeout)
		result, err := m.o.Propose(attempt, kv.Txn{Then: ops, By: "agent " + m.o.Name, At: m.o.Now(), Message: "acme: " + what})
		cancel()
		if err == nil {
			return result.Rev, nil
		}
		if time.Since(began) > writeFor || !sleep.For(ctx, poll) {
			return kv.Rev{}, fmt.Errorf("can't store the %s: %w", what, err)
		}
	}
}

// outlast returns a context that is done lastMoment after ctx.
func outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		sleep.For(lasting, lastMoment)
		cancel()
	})
	return lasting, func() { stop(); cancel() }
}

// HasKeys reports whether a Manager has left any key in the store. If not, a Manager without a configuration has nothing to do.
func HasKeys(view kv.View) bool {
	for _, prefix := range []string{Prefix, budgetsPrefix, problemsPrefix, pausesPrefix, progressPrefix, locksPrefix, txtPrefix} {
		for range view.Under(prefix) {
			return true
		}
	}
	_, hasFiles := view.Get(filesKey)
	return hasFiles
}
