package acme

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/kv"
)

// openAccount returns the stored account. It registers one if there is none, if its files are incomplete, or if its URL
// is unknown, which the server has said not to know.
func (t *term) openAccount(ctx context.Context, client *acme.Client, transport *meter, unknown string) (acme.Account, error) {
	done, err := t.turn(ctx, allHosts)
	if err != nil {
		return acme.Account{}, err
	}
	defer done()
	view := t.o.Store.View()
	name := t.accountKey(view)
	var account acme.Account
	data, _ := t.load(view, name+".json")
	key, _ := t.load(view, name+".key")
	if json.Unmarshal(data, &account) == nil && account.Location != unknown {
		account.PrivateKey = decodeKey(key)
		if account.PrivateKey != nil {
			return account, nil
		}
	}
	if t.refusal != nil && t.o.Now().Before(t.refusal.Until) { // the store may not have this pause yet
		return acme.Account{}, t.refusal
	}
	if account, err = t.register(ctx, client, name); err != nil {
		err = transport.explain(fmt.Errorf("registering an account: %w", err), true, t.o.Now())
		t.refusal, _ = errors.AsType[*pause](err)
	}
	return account, err
}

// accountKey returns the key of the account's files without their endings .json and .key. If no email address is
// configured, any stored account is used.
func (t *term) accountKey(view kv.View) kv.Key {
	users := serversPrefix + "/" + t.authority + "/users"
	if t.config.Email == "" {
		for entry := range view.Under(users) {
			if name, isKey := strings.CutSuffix(string(entry.Key), ".key"); isKey {
				return kv.Key(name)
			}
		}
	}
	email := cmp.Or(t.config.Email, "default")
	user, _, _ := strings.Cut(strings.TrimPrefix(email, "@"), "@")
	return kv.Key(users + "/" + safe(email) + "/" + safe(user))
}

// register creates an account, and stores it with its private key in one transaction.
func (t *term) register(ctx context.Context, client *acme.Client, name kv.Key) (acme.Account, error) {
	key, keyPEM, err := newKey()
	if err != nil {
		return acme.Account{}, err
	}
	account := acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if t.config.Email != "" {
		account.Contact = []string{"mailto:" + strings.ToLower(strings.TrimSpace(t.config.Email))}
	}
	if t.config.KeyID != "" {
		macKey := strings.TrimRight(t.config.MACKey, "=") // some authorities print the padding, which the library rejects
		if err := account.SetExternalAccountBinding(ctx, client, acme.EAB{KeyID: t.config.KeyID, MACKey: macKey}); err != nil {
			return account, err
		}
	}
	if account, err = client.NewAccount(ctx, account); err != nil {
		return account, err
	}
	data, err := json.Marshal(account)
	if err != nil {
		return account, err
	}
	ops, err := t.seal(name, map[kv.Key][]byte{".json": data, ".key": keyPEM})
	if err == nil {
		_, err = t.write(t.running, "account", ops...)
	}
	return account, err
}
