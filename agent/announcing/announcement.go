package announcing

import (
	"crypto/rand"
	"encoding/json"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// prefix is the prefix of instances' keys: gateway/instances/{routeId}/{instanceId}.
const prefix = "gateway/instances/"

// MaxBody is the maximum size of an announcement's JSON, in bytes. It is larger than the stored value to allow
// for endpoints.
const MaxBody = spec.MaxValue

// Announcement is a client's request to announce an instance.
type Announcement struct {
	Route, ID string // the ids of the route and of the instance
	Key       kv.Key // the instance's key in the store
	Instance  spec.Instance
	// From is the client's network address, or empty.
	From string
	// Remote is set if the request came from another host, or from a user who may not open the agent's unix socket.
	Remote bool
	// Notices describe values that were accepted but interpreted differently.
	Notices []string
	// endpoints is the canonical JSON of the instance's endpoints, until storeEndpoints moves it to the store. The field Instance has
	// only their digest.
	endpoints []byte
}

// named holds the route id and the instance id of an announcement's body, in all spellings that package spec accepts.
type named struct {
	RouteID     string `json:"routeId"`
	RouteID2    string `json:"route_id"`
	InstanceID  string `json:"instanceId"`
	InstanceID2 string `json:"instance_id"`
}

// Parse decodes the JSON of an announcement: the fields of spec.Instance. routeId is required. A missing
// instanceId is generated. The error is spec.Faults with all problems.
func Parse(data []byte) (Announcement, error) {
	var ids named
	_ = json.Unmarshal(data, &ids) // spec.Decode reports problems, with their positions
	a := Announcement{Route: strings.ToLower(ids.RouteID + ids.RouteID2), ID: ids.InstanceID + ids.InstanceID2}
	if a.ID == "" {
		a.ID = strings.ToLower(rand.Text()[:8])
	}
	if faults := slashes(a); faults != nil {
		return a, faults
	}
	route, missing := a.Route, a.Route == ""
	if missing {
		route = "unnamed"
	}
	decoded, err := spec.DecodeAnnouncement(prefix+route+"/"+a.ID, data)
	faults, _ := err.(spec.Faults)
	if instance, ok := decoded.Value.(*spec.Instance); ok {
		a.Instance = *instance
	}
	if missing {
		faults = append(spec.Faults{{Field: "routeId", Problem: "is missing: the route that the instance serves, such as warehouse"}}, faults...)
		for i := range faults {
			faults[i].Key = ""
		}
	}
	if len(faults) > 0 {
		return a, faults
	}
	a.Key = kv.Key(decoded.Key)
	if faults := a.separateEndpoints(); faults != nil {
		return a, faults
	}
	a.Notices = xslices.Map(decoded.Notices, spec.Fault.Error)
	return a, nil
}

// slashes returns a fault for each id that contains a slash, because such an id would be several segments of a key.
func slashes(a Announcement) (faults spec.Faults) {
	for _, id := range []struct{ field, value string }{{"routeId", a.Route}, {"instanceId", a.ID}} {
		if strings.Contains(id.value, "/") {
			faults = append(faults, spec.Fault{Field: id.field, Value: id.value, Problem: "must not contain a slash"})
		}
	}
	return faults
}
