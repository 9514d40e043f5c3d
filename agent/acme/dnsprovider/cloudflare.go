package dnsprovider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"grapevine/internal/base/outbound"
)

const maxResponse = 1 << 20

// Cloudflare is an account at Cloudflare.
type Cloudflare struct {
	Token string
	// Client sends the requests to the API; nil: the default for outbound requests.
	Client *http.Client
	// Limiter is required. All values for one user must share it.
	Limiter *Limiter
}

// Add implements Service.
func (c Cloudflare) Add(ctx context.Context, zone, name, value string) error {
	api, calls := c.open()
	_, err := api.AppendRecords(ctx, zone, relativeRecord(zone, name, value))
	if slices.ContainsFunc(calls.errors, apiError.isDuplicate) { // an interrupted order has left it
		return nil
	}
	return c.explain(err, zone)
}

// Remove implements Service.
func (c Cloudflare) Remove(ctx context.Context, zone, name, value string) error {
	api, calls := c.open()
	_, err := api.DeleteRecords(ctx, zone, relativeRecord(zone, name, value))
	return c.explain(cmp.Or(err, calls.failure), zone) // the library reports no error if its search for the record fails
}

func relativeRecord(zone, name, value string) []libdns.Record {
	return []libdns.Record{libdns.TXT{Name: libdns.RelativeName(name, zone), TTL: TTL, Text: value}}
}

func (c Cloudflare) open() (*cloudflare.Provider, *apiCalls) {
	calls := &apiCalls{client: c.Client, limiter: c.Limiter}
	if c.Client == nil {
		calls.client, _ = outbound.NewClient(outbound.Options{SingleUse: true}) // only Roots can be invalid
	}
	return &cloudflare.Provider{APIToken: c.Token, HTTPClient: calls}, calls
}

// explain adds advice to an error, and removes the token in case a response has quoted it.
func (c Cloudflare) explain(err error, zone string) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if c.Token != "" {
		text = strings.ReplaceAll(text, c.Token, "TOKEN")
	}
	if block, blocked := errors.AsType[*LimitError](err); blocked {
		return &LimitError{Until: block.Until, text: fmt.Sprintf("API of Cloudflare: %.500s", text)}
	}
	if errors.Is(err, errRefused) || strings.HasPrefix(text, "expected 1 zone") {
		return fmt.Errorf("API of Cloudflare: %.500s: check that dnsProvider.cloudflare.token is an API token with Zone:Read and DNS:Edit for the zone %s", text, zone)
	}
	return fmt.Errorf("API of Cloudflare: %.500s", text)
}

// errRefused marks the statuses with which the API rejects a token. A malformed one gets 400.
var errRefused = errors.New("refused")

// apiError is an element of the list "errors" in a response.
type apiError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e apiError) isDuplicate() bool { return e.Code == 81057 || e.Code == 81058 }

// apiCalls sends the requests for one change. It limits the responses, and keeps the failure, of which the library
// returns only a text or nothing.
type apiCalls struct {
	client  *http.Client
	limiter *Limiter
	failure error
	errors  []apiError
}

// maxTries limits how often a call is sent if the API asks for short pauses.
const maxTries = 3

// Do implements cloudflare.HTTPClient.
func (a *apiCalls) Do(request *http.Request) (response *http.Response, err error) {
	for range maxTries {
		response, err = a.send(request)
		if _, blocked := errors.AsType[*LimitError](err); !blocked {
			break
		}
		if request.GetBody != nil {
			request.Body, _ = request.GetBody() // it is in memory
		}
	}
	if err != nil {
		a.failure = err
	}
	return response, err
}

func (a *apiCalls) send(request *http.Request) (*http.Response, error) {
	if err := a.limiter.wait(request.Context()); err != nil {
		return nil, err
	}
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	if response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	defer response.Body.Close()
	var body struct {
		Errors []apiError `json:"errors"`
	}
	_ = json.NewDecoder(response.Body).Decode(&body) // the error page of a proxy has only a status
	a.errors = body.Errors
	text := fmt.Sprint("status ", response.StatusCode)
	for _, e := range body.Errors {
		text += fmt.Sprintf(", %s (code %d)", e.Message, e.Code)
	}
	if block := a.limiter.observe(response, text); block != nil {
		return nil, block
	}
	if slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, response.StatusCode) {
		return nil, fmt.Errorf("%w with %s", errRefused, text)
	}
	return nil, errors.New(text)
}
