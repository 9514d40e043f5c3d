package spec

import (
	"fmt"
	"strings"
)

// Compression configures the compression of responses. Event streams, gRPC and ranges are never compressed.
type Compression struct {
	Meta
	Enabled    *bool       `json:"enabled,omitzero" access:"none" owner:"none" default:"true" bare:"true" doc:"false disables it; on and off can be written in place of all fields"`
	Algorithms []string    `json:"algorithms,omitzero" access:"none" owner:"none" enum:"gzip|zstd" default:"zstd, gzip" doc:"supported algorithms, the preferred first"`
	MinSize    Size        `json:"minSize,omitzero" access:"none" owner:"none" default:"1KiB" doc:"smaller responses are not compressed"`
	Types      []MediaType `json:"types,omitzero" access:"none" owner:"none" default:"text/*, application/json, application/xml, application/javascript, application/x-javascript, application/x-ndjson, application/jsonl, application/yaml, application/wasm, application/vnd.ms-fontobject, font/ttf, font/otf, image/bmp, image/x-icon, image/vnd.microsoft.icon" doc:"media types that are compressed; application/json includes the types that end with +json, and application/xml those with +xml"`
}

// DefaultCompressedTypes returns the media types that are compressed by default. Other types, such as images and
// videos, usually are compressed already.
func DefaultCompressedTypes() []MediaType {
	return []MediaType{
		"text/*", "application/json", "application/xml", "application/javascript", "application/x-javascript",
		"application/x-ndjson", "application/jsonl", "application/yaml", "application/wasm", "application/vnd.ms-fontobject",
		"font/ttf", "font/otf", "image/bmp", "image/x-icon", "image/vnd.microsoft.icon",
	}
}

func (z *Compression) check(c *checks) {
	for i, t := range z.Types {
		essence, _, _ := strings.Cut(strings.ToLower(string(t)), ";")
		if essence = strings.TrimSpace(essence); essence == "text/event-stream" || strings.HasPrefix(essence, "application/grpc") {
			c.notice(fmt.Sprintf("types[%d]", i), "has no effect: event streams and gRPC are never compressed")
		}
	}
}
