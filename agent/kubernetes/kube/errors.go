package kube

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/mask"
)

const (
	maxMessage = 600 // bytes of foreign text in an error
	minSecret  = 8   // bytes; hiding shorter values would garble ordinary words
)

// StatusError is a failure that the API server reports.
type StatusError struct {
	Code    int    // HTTP status
	Message string // one line without credentials; may be empty
}

// StatusCode returns the code of the StatusError in err, or 0.
func StatusCode(err error) int {
	if status, ok := errors.AsType[*StatusError](err); ok {
		return status.Code
	}
	return 0
}

// denial matches the message of the API server's authorization. Quotas and admission also respond with 403.
var denial = regexp.MustCompile(`cannot (\w+) resource ("[^"]*") in API group ("[^"]*")(?: in the namespace ("[^"]*"))?`)

func (e *StatusError) Error() string {
	text := strings.TrimSpace(fmt.Sprint(e.Code, " ", http.StatusText(e.Code)))
	if e.Message != "" && e.Message != http.StatusText(e.Code) {
		text += ": " + e.Message
	}
	switch m := denial.FindStringSubmatch(e.Message); {
	case e.Code == http.StatusUnauthorized:
		text += "; the token or client certificate is missing, has expired, or belongs to another cluster: renew it"
	case e.Code == http.StatusForbidden && m != nil:
		role, verbs := "a ClusterRole", m[1]
		if m[4] != "" {
			role = "a Role in namespace " + m[4]
		}
		if verbs == "list" || verbs == "watch" {
			verbs = "list, watch"
		}
		text += fmt.Sprintf("; bind %s with the rule {apiGroups: [%s], resources: [%s], verbs: [%s]}", role, m[3], m[2], verbs)
	case e.Code/100 == 3:
		text += "; redirects are not followed: set server to the API server's own address"
	}
	return text
}

// statusError decodes a Status object. Other bodies, such as the error page of a proxy, are left out. If code is 0, the code
// of the object is used.
func statusError(code int, body []byte, token string) *StatusError {
	var status struct {
		Code    int
		Message string
	}
	_ = json.Unmarshal(body, &status)
	if code == 0 {
		code = status.Code
	}
	return &StatusError{code, clean(status.Message, token)}
}

// transportError explains an error of sending a request or of reading its response.
func transportError(ctx context.Context, err error, token string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err
	}
	text := clean(err.Error(), token) // may quote a certificate or a response
	switch {
	case errors.As(err, new(x509.HostnameError)):
		text += "; set tls-server-name to a name in the certificate"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		text += "; set certificate-authority to the authority of this cluster"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		text += "; check the API server's certificate and this machine's clock"
	case strings.Contains(text, "remote error: tls") && strings.Contains(text, "certificate"):
		text += "; the server requires a valid client certificate"
	}
	return errors.New(text)
}

// clean makes foreign text one short line without the secrets.
func clean(text string, secrets ...string) string {
	for _, secret := range secrets {
		if len(secret) >= minSecret {
			text = strings.ReplaceAll(text, secret, "[hidden]")
		}
	}
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > maxMessage {
		text = text[:maxMessage] + "..."
	}
	return escape.Line(text)
}

var word = regexp.MustCompile(`[\w+/=.~-]+`)

// redact is clean for text that may contain unknown secrets.
func redact(text string, secrets ...string) string {
	return word.ReplaceAllStringFunc(clean(text, secrets...), func(w string) string {
		if mask.IsToken([]byte(w)) {
			return "[hidden]"
		}
		return w
	})
}

func withDetail(err error, detail string) error {
	if detail == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, detail)
}
