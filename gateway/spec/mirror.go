package spec

import "time"

// Mirror sends copies of requests to another cluster, whose responses are ignored.
type Mirror struct {
	Cluster      ClusterID      `json:"cluster" required:"true" doc:"cluster under gateway/clusters/ that gets the copies"`
	Percent      float64        `json:"percent" required:"true" range:"0..100" doc:"percentage of requests to copy, such as 0.5"`
	MaxBodyBytes Size           `json:"maxBodyBytes,omitzero" since:"1" default:"64KiB" doc:"requests with a larger body are not copied, because the gateway keeps the body in memory"`
	Timeout      Duration       `json:"timeout,omitzero" range:"1ms..5m" since:"1" default:"10s" doc:"maximum time for each part of a copy: the request's body, the head of the response, and its body"`
	Headers      *HeaderChanges `json:"headers,omitzero" since:"1" doc:"changes to the headers of copies, for example to remove Authorization and Cookie; set may contain the Host; secret:NAME in a value is replaced by that secret"`
}

// Defaults for fields of Mirror.
const (
	DefaultMirrorBody    = Size(64 << 10)
	DefaultMirrorTimeout = Duration(10 * time.Second)
)
