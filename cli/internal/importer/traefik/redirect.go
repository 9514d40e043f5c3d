package traefik

import (
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// redirect makes the route respond with a redirect.
func (r *route) redirect(to string, permanent bool) {
	r.Redirect = &spec.Redirect{To: spec.Target(to), Status: redirectStatus(permanent)}
}

// redirectStatus returns the status for all methods. Traefik uses 301 or 302 for GET, and 308 or 307 for other methods.
func redirectStatus(permanent bool) int {
	if permanent {
		return 308
	}
	return 307
}

func (c *converter) redirectScheme(r *route, n *source.Node, scheme, port string, permanent bool) {
	switch {
	case scheme != "https":
		r.Deny(n, "only redirects to https are converted")
		return
	case r.scheme == "https":
		if port != "" && port != "443" {
			c.Note(n, "route %s serves HTTPS requests at any port, and doesn't redirect them to %s", r.ID, port)
		}
		return
	}
	if r.path.changes() {
		c.Note(n, "route %s redirects to the client's path, without the changes of earlier middlewares", r.ID)
	}
	r.scheme = "http"
	r.redirectsScheme = true
	host := "{host}"
	if port != "" && port != "443" {
		host += ":" + port
	}
	r.redirect("https://"+host, permanent)
	r.Redirect.AppendPath = true
}
