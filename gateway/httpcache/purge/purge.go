// Package purge describes which responses to remove from the response cache, and brings that to all nodes.
//
// Purges bypass the store, so they need no quorum and leave no history. docs/design/replication.md#purges has the
// reasons.
package purge

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/kv/keyscope"
)

// MaxBytes is the maximum length of a URL, a prefix or a tag.
const MaxBytes = 8 << 10

// Purge selects stored responses by one of its fields. The zero Purge selects all.
type Purge struct {
	URL    string `json:"url,omitempty" doc:"all variants of this URL, as clients request it, whatever the scheme and the port; a path alone selects all hosts"`
	Prefix string `json:"prefix,omitempty" doc:"all URLs that begin with this URL or path, which has no query; / selects everything"`
	Route  string `json:"route,omitempty" doc:"all responses of the route with this id"`
	Tag    string `json:"tag,omitempty" doc:"all responses with this tag in Cache-Tag or Surrogate-Key"`

	// Only limits the purge of a team to its routes. It is no part of the API's documents.
	Only keyscope.Routes `json:"-"`
}

// Check returns an error unless exactly one field is set, and is valid.
func (p Purge) Check() error {
	name, value := p.field()
	switch {
	case value == "" || len(value) != p.size():
		return errors.New("a purge needs exactly one of url, prefix, route and tag")
	case len(value) > MaxBytes:
		return fmt.Errorf("%s: has %d bytes, want at most %d", name, len(value), MaxBytes)
	case len(p.Only) > MaxBytes:
		return fmt.Errorf("the prefixes of the token have more than %d bytes, so it can only purge a route", MaxBytes)
	case strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r > '~' }):
		return fmt.Errorf("%s %.80q: must be ASCII without spaces; in a URL, write other characters as escapes such as %%20", name, value)
	case strings.Contains(p.Tag, ","):
		return fmt.Errorf("tag %.80q: must be one tag, without a comma", value)
	case strings.ContainsAny(p.Prefix, "?*"):
		return fmt.Errorf("prefix %.80q: must be the beginning of a path, without a query or a wildcard, such as /images/", value)
	case strings.HasSuffix(p.URL, "*"):
		return fmt.Errorf("url %.80q: has no wildcards; to remove all URLs that begin with it, use a prefix", value)
	case p.Route != "" || p.Tag != "":
		return nil
	}
	if _, err := Parse(value); err != nil {
		return fmt.Errorf("%s %.80q: %w", name, value, err)
	}
	return nil
}

func (p Purge) size() int { return len(p.URL) + len(p.Prefix) + len(p.Route) + len(p.Tag) }

func (p Purge) field() (name, value string) {
	switch {
	case p.URL != "":
		return "url", p.URL
	case p.Prefix != "":
		return "prefix", p.Prefix
	case p.Route != "":
		return "route", p.Route
	}
	return "tag", p.Tag
}

// String returns the field that is set, such as "tag news".
func (p Purge) String() string {
	name, value := p.field()
	return name + " " + value
}

// Location is a URL in the form in which purges compare it. The path is canonical and in lower case, so that a purge
// also finds the other spellings that a backend may accept.
type Location struct{ Host, Path, Query string }

// URL returns the text for which Parse returns l.
func (l Location) URL() string {
	url := l.Path
	if l.Host != "" {
		url = "http://" + l.Host + url
	}
	if l.Query != "" {
		url += "?" + l.Query
	}
	return url
}

// LocationOf returns the location of a request. Host is empty if authority is.
func LocationOf(authority, target []byte) (Location, error) {
	host, err := routing.Hostname(authority, nil)
	if err != nil {
		return Location{}, err
	}
	raw, query, _ := bytes.Cut(target, []byte("?"))
	path, err := routing.Canonical(raw)
	return Location{string(host), strings.ToLower(string(path.Canonical)), string(query)}, err
}

// Parse returns the location of an absolute URL, or of a path with its query.
func Parse(url string) (Location, error) {
	url, _, _ = strings.Cut(url, "#")
	if strings.HasPrefix(url, "/") {
		return LocationOf(nil, []byte(url))
	}
	scheme, rest, _ := strings.Cut(url, "://")
	end := strings.IndexAny(rest+"/", "/?")
	if !strings.EqualFold(scheme, "http") && !strings.EqualFold(scheme, "https") || end == 0 {
		return Location{}, errors.New("is neither an http or https URL nor a path that begins with /")
	}
	return LocationOf([]byte(rest[:end]), []byte("/"+strings.TrimPrefix(rest[end:], "/")))
}
