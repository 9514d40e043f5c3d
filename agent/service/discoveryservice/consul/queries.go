package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// maxNodes limits the nodes in a check of permissions. Consul accepts 64 questions at once, and two are always asked.
const maxNodes = 62

var errFiltered = errors.New(`the token may not read all instances; it needs policy = "read" for the service and for node_prefix ""`)

// health returns the entries of a service, and their index. If wait is above 0, it waits for an index above after.
func (s *Source) health(ctx context.Context, target Target, after uint64, wait time.Duration) (entries []entry, index uint64, err error) {
	query := target.query()
	query.Set("consistent", "")
	if target.Tag != "" {
		query.Set("tag", target.Tag)
	}
	if wait > 0 {
		query.Set("index", fmt.Sprint(after))
		query.Set("wait", wait.String())
	} else {
		if err := s.short.Take(ctx); err != nil {
			return nil, 0, err
		}
		defer s.short.Release()
	}
	header, err := s.call(ctx, "/v1/health/service/"+url.PathEscape(target.Service)+"?"+query.Encode(), nil, wait, func(d *json.Decoder) (err error) {
		entries, err = decodeEntries(d)
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	if header.Get("X-Consul-Results-Filtered-By-ACLs") == "true" {
		return nil, 0, errFiltered
	}
	if index, err = strconv.ParseUint(header.Get("X-Consul-Index"), 10, 64); err != nil {
		return nil, 0, errors.New("the response has no X-Consul-Index; check that CONSUL_HTTP_ADDR is Consul's HTTP API")
	}
	return entries, index, nil
}

func (t Target) query() url.Values {
	if t.Datacenter == "" {
		return url.Values{}
	}
	return url.Values{"dc": {t.Datacenter}}
}

type permission struct {
	Resource, Segment, Access string
	Allow                     bool `json:",omitempty"`
}

// checkPermissions returns nil if the token may read the service, the given nodes, and nodes in general. It uses the endpoint
// of Consul's own dashboard, which exists since 1.7. The documented endpoints would need the permission to read all ACLs.
func (s *Source) checkPermissions(ctx context.Context, target Target, nodes []string) error {
	// Only node_prefix "" matches the empty name.
	asked := []permission{{Resource: "service", Segment: target.Service, Access: "read"}, {Resource: "node", Access: "read"}}
	for _, node := range nodes {
		asked = append(asked, permission{Resource: "node", Segment: node, Access: "read"})
	}
	answers, err := s.authorize(ctx, target, asked)
	var failed *statusError
	if errors.As(err, &failed) && failed.status == http.StatusUnauthorized && failed.text == "ACL support disabled" {
		return s.checkUnfiltered(ctx, target.Datacenter)
	}
	if err != nil {
		return fmt.Errorf("no instances, and the permissions can't be checked with /v1/internal/acl/authorize: %w", err)
	}
	for i := range asked {
		if !answers[i].Allow {
			return errFiltered
		}
	}
	return nil
}

func (s *Source) authorize(ctx context.Context, target Target, asked []permission) (answers [maxNodes + 2]permission, err error) {
	body, err := json.Marshal(asked)
	if err != nil {
		return answers, err
	}
	if err := s.short.Take(ctx); err != nil {
		return answers, err
	}
	defer s.short.Release()
	_, err = s.call(ctx, "/v1/internal/acl/authorize?"+target.query().Encode(), body, 0, func(d *json.Decoder) error { return d.Decode(&answers) })
	return answers, err
}

// checkUnfiltered is for an agent without ACLs, whose servers may still have them. Then they hide themselves, too.
func (s *Source) checkUnfiltered(ctx context.Context, datacenter string) error {
	servers, _, err := s.health(ctx, Target{Service: "consul", Datacenter: datacenter}, 0, 0)
	if err == nil && len(servers) == 0 {
		return errors.New("not even Consul's servers are listed: they are starting, or they have ACLs and need a token and an agent with acl.enabled")
	}
	return err
}
