// Package compression compresses responses with gzip or zstd. It only compresses responses of a suitable type and size,
// and only for clients that accept one of these codings.
//
// A small body is compressed at once, so that the response has a Content-Length, and the gateway can send it with one
// write. Other bodies are compressed while they are sent. If the backend pauses, the gateway sends what it has compressed
// so far, even if its buffer is not full.
package compression
