package importer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"grapevine/cli/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/bounded"
)

// AddUsersOfFile is like AddUsers, for a file that htpasswd has written.
func (r *Route) AddUsersOfFile(from *source.Node, name string) int {
	data, err := source.ReadRegular(name, bounded.Credential)
	if err != nil {
		r.builder.Note(from, "not converted: %v; import where this file is, or add its users with agent consumers password", err)
		return 0
	}
	return r.AddUsers(from, string(data))
}

// AddUsers lets users use the route, as consumers. Each line of text has the form NAME:HASH. It reports the users that
// can't be converted for from, and returns the number of the others.
func (r *Route) AddUsers(from *source.Node, text string) (added int) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if !from.Spend(len(line) + 1) {
			break
		}
		if line == "" || line[0] == '#' {
			continue
		}
		if err := r.addUser(from, line); err != nil {
			r.builder.Note(from, "not converted: %v; add the user with agent consumers password", err)
		} else {
			added++
		}
	}
	return added
}

// addUser returns errors that don't contain the hash of the password.
func (r *Route) addUser(from *source.Node, line string) error {
	name, rest, ok := strings.Cut(line, ":")
	hash, _, _ := strings.Cut(rest, ":") // a comment may follow
	var password spec.PasswordHash
	b := r.builder
	switch {
	case !ok || name == "":
		return errors.New("a user must have the form NAME:HASH")
	case password.UnmarshalText([]byte(hash)) != nil:
		return fmt.Errorf("the password of %q is not a hash of the types bcrypt (cost up to 12), $apr1$ or {SHA}", name)
	}
	name = strings.ToLower(name) // the gateway ignores the case of names
	id, username := name, ""
	if new(spec.RouteID).UnmarshalText([]byte(name)) != nil { // names of consumers have the same syntax
		id, username = fmt.Sprintf("user-%.4x", sha256.Sum256([]byte(name))), name
	}
	if b.consumers[id] == nil {
		Put(&b.consumers, id, &spec.Consumer{Password: password, Username: username})
	}
	consumer := b.consumers[id]
	if consumer.Password != password || consumer.Username != username {
		return fmt.Errorf("another user with the name %q has a different password", name)
	}
	consumer.Routes = Unique(append(consumer.Routes, spec.RoutePattern(r.ID)))
	from.Spend(len(consumer.Routes) * len(r.ID))
	// Add would clear an invalid list, and so allow all routes.
	data, fault := check("gateway/consumers/"+id, consumer)
	if fault != nil {
		consumer.Routes = consumer.Routes[:len(consumer.Routes)-1]
		return fmt.Errorf("the user %q: %s %s", name, fault.Field, fault.Problem)
	}
	b.result.Values["gateway/consumers/"+id] = data
	if password.IsWeak() {
		b.Note(from, "the password of %q has a weak hash; replace it with agent consumers password", name)
	}
	return nil
}
