package importer

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// AddUsersOfFile is like AddUsers, for a file that htpasswd has written.
func (r *Route) AddUsersOfFile(from *source.Node, name string) int {
	data, err := source.ReadRegular(name, userinput.Credential)
	if err != nil {
		r.builder.Note(from, "not converted: %v; to do: import where this file is, or add its users with agent consumers password", err)
		return 0
	}
	return r.AddUsers(from, string(data))
}

// AddUsers lets users use the route. Each line of text has the form NAME:HASH. It reports the users that can't be
// converted for from, and returns the number of the others.
func (r *Route) AddUsers(from *source.Node, text string) (added int) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if !from.Spend(len(line) + 1) {
			break
		}
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		switch u := (user{from, name, spec.PasswordHash(hash)}); {
		case name == "" || rest == "":
			r.builder.Note(from, "not converted: a user must have the form NAME:HASH")
		case new(spec.Users).UnmarshalText([]byte(u.line())) != nil:
			r.builder.Note(from, "not converted: the password of %q is not a hash of the types bcrypt (cost up to 12), $apr1$ or {SHA}; "+
				"add a line of htpasswd -nB to credentials.users", name)
		default:
			if u.password.IsWeak() {
				r.builder.Note(from, "info: the password of %q has a weak hash; replace it with one of htpasswd -nB -C 10", name)
			}
			r.users, added = append(r.users, u), added+1
		}
	}
	return added
}

type user struct {
	from     *source.Node
	name     string
	password spec.PasswordHash
}

func (u user) line() string { return u.name + ":" + string(u.password) + "\n" }

// SetRealm sets the realm of the route's credentials. If the gateway doesn't allow it, that is reported for from.
func (r *Route) SetRealm(from *source.Node, realm string) {
	if _, fault := check("gateway/routes/any", &spec.Route{Path: "/", Cluster: "any", Credentials: &spec.Credentials{Basic: true, Realm: realm}}); fault != nil {
		r.builder.Note(from, "not converted: the realm %s", fault.Problem)
		return
	}
	r.Credentials.Realm = realm
}

// completeUsers lists the users in the route, so that it admits no consumer. If they are too many for that, they become
// consumers.
func (r *Route) completeUsers() {
	var lines []byte
	for _, u := range r.users {
		lines = append(lines, u.line()...)
	}
	if r.users == nil || r.Credentials != nil && r.Credentials.Users.UnmarshalText(lines) == nil {
		return
	}
	r.builder.Note(r.users[0].from, "the users become consumers, so their routes also admit other consumers without routes")
	for _, u := range r.users {
		if err := r.addConsumer(u); err != nil {
			r.builder.Note(u.from, "not converted: %v; add the user with agent consumers password", err)
		}
	}
}

// addConsumer returns errors that don't contain the hash of the password.
func (r *Route) addConsumer(u user) error {
	b, from, password := r.builder, u.from, u.password
	name := strings.ToLower(u.name) // the gateway ignores the case of these names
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
	return nil
}
