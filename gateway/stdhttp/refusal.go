package stdhttp

import (
	"errors"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

type refusal struct {
	reason string
	error
}

func (r *refusal) Reason() string { return r.reason }

func (r *refusal) Unwrap() error { return r.error }

// refusals maps parts of net/http's error texts about invalid responses to reasons.
// net/http has no types for these errors.
var refusals = []struct{ text, reason string }{
	{"malformed HTTP", errcode.BadStatusLine.Name},
	{"malformed MIME header", errcode.BadFieldName.Name},
	{"bad Content-Length", errcode.BadContentLength.Name},
	{"http: message cannot contain multiple Content-Length headers", errcode.ManyContentLengths.Name},
	{"unsupported transfer encoding", errcode.CodingNotSupported.Name},
	{"response headers exceeded", errcode.HeadTooLarge.Name},
	{"invalid byte in chunk length", errcode.BadChunkSize.Name},
	{"malformed chunked encoding", errcode.BadChunkEnd.Name},
	{"chunk", errcode.BadChunkSize.Name},
	{"remote error: tls", errcode.TLSAlert.Name},
}

// asRefusal turns err into an exchange.Refused if it is about an invalid response. It
// returns other errors, which are about the connection, unchanged.
func asRefusal(err error) error {
	if _, already := errors.AsType[exchange.Refused](err); already {
		return err
	}
	if strings.Contains(err.Error(), "looked like an HTTP/1.1 header") {
		return errNoHTTP2
	}
	for _, r := range refusals {
		if strings.Contains(err.Error(), r.text) {
			return &refusal{r.reason, err}
		}
	}
	return err
}

// errNoHTTP2 is the error for a destination that must support HTTP/2 but doesn't. Either the TLS handshake does not choose
// HTTP/2, or the destination responds with HTTP/1.1.
var errNoHTTP2 = &refusal{errcode.NoHTTP2.Name, errors.New("the backend does not speak HTTP/2: enable it there, or, except for gRPC, set http2 of the cluster to auto")}

// streamError has the same fields as the error that net/http returns when a destination resets a stream. errors.As can
// therefore convert that error to a streamError.
type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

func (e streamError) Error() string { return "stream error" }

// fromPeer is the text of Cause if the destination has reset the stream. net/http uses other texts if it resets the
// stream itself.
const fromPeer = "received from peer"

// asReset returns an exchange.ResetError if the destination has reset the stream, and err otherwise.
func asReset(err error) error {
	var reset streamError
	if !errors.As(err, &reset) || reset.Cause == nil || reset.Cause.Error() != fromPeer {
		return err
	}
	return &exchange.ResetError{Code: reset.Code}
}
