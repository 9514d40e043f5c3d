package tenancy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// maxName is the maximum length of a tenant's id, in bytes.
const maxName = 63

// invalid replaces a name that can't be the id of a tenant. No tenant has this id.
var invalid = []byte("?")

// fold returns a name in lower case, which it appends to buffer, or invalid. For an empty name, it returns nil.
func fold[T string | []byte](buffer []byte, name T) []byte {
	switch {
	case len(name) == 0:
		return nil
	case len(name) > maxName || !alphanumeric(name[0]) || !alphanumeric(name[len(name)-1]):
		return invalid
	}
	for i := range len(name) {
		c := name[i]
		switch {
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		case !alphanumeric(c) && c != '.' && c != '_' && c != '-':
			return invalid
		}
		buffer = append(buffer, c)
	}
	return buffer
}

func alphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// claimed returns the tenant that a claim names, or nil if there is no such claim.
func claimed(buffer []byte, caller *exchange.Identity, claim string) []byte {
	if caller == nil {
		return nil
	}
	switch value := caller.Claim(claim).(type) {
	case nil:
		return nil
	case string:
		return fold(buffer, value)
	case json.Number:
		return fold(buffer, string(value))
	case []any:
		if len(value) == 0 {
			return nil
		}
		if only, ok := value[0].(string); ok && len(value) == 1 {
			return fold(buffer, only)
		}
	}
	return invalid
}

// texts returns the values of a claim. The claim is a list, or a text with values separated by spaces.
func texts(value any) (list []string) {
	switch value := value.(type) {
	case string:
		return strings.Fields(value)
	case json.Number:
		return []string{string(value)}
	case []any:
		for _, item := range value {
			switch item := item.(type) {
			case string:
				list = append(list, item)
			case json.Number:
				list = append(list, string(item))
			}
		}
	}
	return list
}

// name returns the id of the tenant that a source names, or nil. The result may use the memory of buffer.
func (p *Policy) name(source string, x *exchange.Exchange, tenants *Tenants, buffer []byte) []byte {
	return tenants.canonical(p.written(source, x, tenants, buffer))
}

// written is like name, but may return an alias.
func (p *Policy) written(source string, x *exchange.Exchange, tenants *Tenants, buffer []byte) []byte {
	switch source {
	case spec.TenantByClaim:
		return claimed(buffer, x.Identity, p.claim)
	case spec.TenantByHost:
		if found := tenants.at(hostOf(x)); found != nil {
			return found.name
		}
	case spec.TenantBySubdomain:
		subdomain, ok := bytes.CutSuffix(hostOf(x), p.domain)
		if ok && !slices.Contains(p.excluded, string(subdomain)) {
			return fold(buffer, subdomain)
		}
	case spec.TenantByPath:
		return fold(buffer, x.PathTenant)
	case spec.TenantByHeader, grantedByService:
		if x.Granted != nil { // by a service of the operator's
			if value := x.Granted.Backend.Get(p.header); value != nil {
				return fold(buffer, bytes.TrimSpace(value))
			}
		}
		if source == spec.TenantByHeader && p.trustHeader && p.FromProxy(x) {
			return fold(buffer, bytes.TrimSpace(x.Request.TenantHeader))
		}
	case selectedByHeader:
		return fold(buffer, bytes.TrimSpace(x.Request.TenantHeader))
	}
	return nil
}

// hostOf returns the requested host without its port, in lower case, or nil.
func hostOf(x *exchange.Exchange) []byte {
	host, err := routing.Hostname(x.Request.Authority, nil)
	if err != nil {
		return nil
	}
	return host
}
