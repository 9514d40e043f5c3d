// Package errcode declares the error codes of the proxy, each with its status, the settings that govern it, and its cause.
package errcode

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
)

// Code is a kind of error. Its name never changes.
type Code struct {
	Name   string
	Status int

	setting string
	// The other fields are for the manual. statuses is set if responses with the code have several.
	section         section
	cause, statuses string
}

type section int

const (
	unlisted section = iota
	ofRoutes
	ofRequests
	ofResponses
)

// likePrevious is the cause of a code that shares a row of the manual with the one before it.
const likePrevious = ""

// all has the codes in the order of their declarations.
var all []*Code

func served(status int, name, setting, cause string) *Code {
	return add(ofRoutes, status, name, setting, cause)
}

func invalid(status int, name, setting, cause string) *Code {
	return add(ofRequests, status, name, setting, cause)
}
func response(name, cause string) *Code { return add(ofResponses, 502, name, client, cause) }
func logged(name, setting string) *Code { return add(unlisted, 0, name, setting, "") }

func add(s section, status int, name, setting, cause string) *Code {
	c := &Code{Name: name, Status: status, setting: setting, section: s, cause: cause}
	all = append(all, c)
	return c
}

func (c *Code) or(statuses string) *Code {
	c.statuses = statuses
	return c
}

// Problem returns the response with this code. fields are added to its headers.
func (c *Code) Problem(detail string, fields ...exchange.Field) exchange.Problem {
	return exchange.Problem{Status: c.Status, Code: c.Name, Detail: detail, Fields: fields}
}

// Predict records in a dry run that the request would get a response with this code.
func (c *Code) Predict(x *exchange.Exchange, detail string) {
	x.DryRun.Refuse(c.Status, c.Name, detail)
}

// The keys of the objects that serve a request, for exchange.DryRun.GovernedBy.
const (
	InRoute   = " in gateway/routes/{route}"
	InCluster = " in gateway/clusters/{cluster}"
	InTenant  = " in gateway/tenants/{tenant}"
)

// Endpoints is the setting for requests that match no announced endpoint.
const Endpoints = "endpoints in the announcements of route {route}"

const (
	inProvider = " of the provider in gateway/config/auth"
	inTimeouts = " in gateway/config/timeouts"
	inHTTPS    = " in gateway/config/https"
	// client is for requests that are wrong whatever the configuration is.
	client = "none; the client must send a different request"
)

// Owners are the ids of the objects that served a request. Each may be "". Guard is a route whose access rules applied too.
type Owners struct{ Route, Guard, Cluster, Tenant string }

// Setting names the settings that govern an error code. specific is used instead, unless it is "".
func Setting(code, specific string, o Owners) string {
	ids := strings.NewReplacer("{route}", cmp.Or(o.Route, "ROUTE"), "{cluster}", cmp.Or(o.Cluster, "CLUSTER"), "{tenant}", cmp.Or(o.Tenant, "TENANT"))
	if i := slices.IndexFunc(all, func(c *Code) bool { return c.Name == code }); i >= 0 {
		specific = cmp.Or(specific, all[i].setting)
		refusesCaller := all[i].Status == http.StatusUnauthorized || all[i].Status == http.StatusForbidden
		if o.Guard != "" && refusesCaller && strings.Contains(specific, "{route}") {
			specific += "; the access rules of gateway/routes/" + o.Guard + " apply too"
		}
	}
	return ids.Replace(cmp.Or(specific, client))
}
