package tracing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/gateway/trace"
	"grapevine/internal/base/outbound"
)

const (
	// sendTimeout is the longest time that the collector may take to accept a batch.
	sendTimeout = 10 * time.Second
	// If the collector can't be reached or is overloaded, a batch is sent again after retryPause. Later pauses are
	// longer, up to maxRetryPause. After retryFor, the batch is dropped. Meanwhile, new spans wait in the queue.
	retryPause, maxRetryPause, retryFor = time.Second, 5 * time.Second, 10 * time.Second
	// maxRetryAfter limits the pause that a collector can ask for.
	maxRetryAfter = 10 * time.Minute
	// maxResponse is how many bytes of a response are read.
	maxResponse = 64 << 10
	// logEvery is the minimum time between two log lines about a collector that is too slow or warns.
	logEvery = time.Minute

	protobuf = "application/x-protobuf"
)

// retryable contains the statuses after which OTLP/HTTP allows sending a batch again.
var retryable = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// sender sends batches to the collector. It is not safe for concurrent use.
type sender struct {
	options   Options
	dropped   *atomic.Uint64 // also counts the spans that were dropped because the queue was full
	config    *Config
	http      *http.Client // nil: tracing is off
	notBefore time.Time    // from Retry-After; it holds for the following batches too

	failing  bool      // the last batch was not accepted
	told     uint64    // value of dropped at the last log line
	toldAt   time.Time // time of the last log line about a slow collector
	warnedAt time.Time // time of the last log line with a warning of the collector
}

// use replaces the configuration.
func (s *sender) use(c *Config) {
	if c == s.config {
		return
	}
	s.close()
	s.config, s.failing, s.told = c, false, s.dropped.Load() // this collector has not caused the earlier drops
	s.notBefore = time.Time{}
	if c == nil {
		return
	}
	s.http, _ = outbound.NewClient(outbound.Options{Roots: c.Roots}) // the gateway has already checked that Roots is valid
	s.http.Timeout = sendTimeout
}

// close closes the connections to the collector.
func (s *sender) close() {
	if s.http != nil {
		s.http.CloseIdleConnections()
	}
	s.http = nil
}

// send sends a batch, and returns how many of its spans were accepted. The others are counted as dropped. It stops
// waiting for another attempt when replaced is closed.
func (s *sender) send(ctx context.Context, batch []trace.Span, replaced <-chan struct{}) (accepted uint64) {
	n := uint64(len(batch))
	if s.http == nil {
		s.dropped.Add(n)
		return 0
	}
	partial, err := s.upload(ctx, batch, replaced)
	switch rejected := partial.rejected; {
	case err != nil:
	case rejected > 0:
		accepted, err = n-min(n, uint64(rejected)), fmt.Errorf("it rejects %d of %d spans: %.500s", rejected, n, partial.message)
	default:
		accepted = n
		if warning := partial.message; warning != "" && time.Since(s.warnedAt) >= logEvery {
			s.options.Logger.Warn("the OpenTelemetry collector accepts spans with a warning", "url", s.config.URL, "warning", fmt.Sprintf("%.500s", warning))
			s.warnedAt = time.Now()
		}
	}
	s.dropped.Add(n - accepted)
	s.log(err)
	return accepted
}

// upload sends a batch until the collector accepts or refuses it, or retryFor has passed.
func (s *sender) upload(ctx context.Context, batch []trace.Span, replaced <-chan struct{}) (partial partialSuccess, err error) {
	// TracesData has the encoding of ExportTraceServiceRequest, whose package would link gRPC into the program.
	body, err := proto.Marshal(&tracepb.TracesData{ResourceSpans: []*tracepb.ResourceSpans{convert(batch, s.config.Service, &s.options)}})
	if err != nil {
		return partial, err
	}
	err = errors.New("it has asked for a pause with Retry-After")
	end := time.Now().Add(max(0, time.Until(s.notBefore)) + retryFor)
	for pause := time.Duration(0); time.Now().Add(pause).Before(end); pause = min(max(2*pause, retryPause), maxRetryPause) {
		// The random part keeps the nodes from returning all at once.
		if wait := max(pause/2+rand.N(pause/2+1), time.Until(s.notBefore)); wait > 0 {
			select {
			case <-time.After(wait):
			case <-replaced:
				return partial, err
			case <-ctx.Done():
				return partial, err
			}
		}
		var again bool
		if again, err = s.post(ctx, body, &partial); !again {
			return partial, err
		}
	}
	return partial, err
}

// post makes one attempt. again reports whether another one may succeed.
func (s *sender) post(ctx context.Context, body []byte, into *partialSuccess) (again bool, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.config.URL, bytes.NewReader(body))
	if err != nil {
		return false, err
	}
	request.Header.Set("User-Agent", "grapevine/"+s.options.Version)
	for name, value := range s.config.Headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", protobuf)
	response, err := s.http.Do(request)
	if err != nil {
		return true, err
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse)) // the status decides
	if response.StatusCode/100 == 2 {
		*into = readPartialSuccess(answer) // another format reports no rejected spans
		return false, nil
	}
	if again = slices.Contains(retryable, response.StatusCode); again {
		s.notBefore = time.Now().Add(outbound.RetryAfter(response.Header.Get("Retry-After"), maxRetryAfter))
	}
	return again, fmt.Errorf("it answers %s: %.500s", response.Status, answer)
}

// partialSuccess is the field 1 of an ExportTraceServiceResponse.
type partialSuccess struct {
	rejected int64
	message  string
}

func readPartialSuccess(response []byte) partialSuccess {
	partial, _ := protowire.ConsumeBytes(field(response, 1, protowire.BytesType))
	rejected, _ := protowire.ConsumeVarint(field(partial, 1, protowire.VarintType))
	message, _ := protowire.ConsumeString(field(partial, 2, protowire.BytesType))
	return partialSuccess{int64(rejected), message}
}

// field returns the encoded value of a field in a message, or nil if it has none or is malformed.
func field(message []byte, number protowire.Number, kind protowire.Type) (value []byte) {
	for len(message) > 0 {
		n, k, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if n == number && k == kind {
			value = message[protowire.SizeTag(n):size]
		}
		message = message[size:]
	}
	return value
}

// log writes a line when the collector starts to fail, and when it works again. If the collector is too slow, log writes
// at most one line per logEvery.
func (s *sender) log(err error) {
	logger, dropped := s.options.Logger.With("url", s.config.URL), s.dropped.Load()
	switch {
	case err != nil && s.failing:
		return
	case err != nil:
		logger.Warn("the OpenTelemetry collector does not accept spans; they are dropped until it does", "err", fmt.Sprintf("%.500s", err)) // the error may contain a whole HTML page
	case s.failing:
		logger.Info("the OpenTelemetry collector accepts spans again", slog.Uint64("dropped", dropped-s.told))
	case dropped > s.told && time.Since(s.toldAt) >= logEvery:
		logger.Warn("spans were dropped because the OpenTelemetry collector is too slow", slog.Uint64("dropped", dropped-s.told))
		s.toldAt = time.Now()
	default:
		return
	}
	s.failing = err != nil
	if err == nil {
		s.told = dropped
	}
}
