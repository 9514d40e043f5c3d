package wiring

import (
	"cmp"
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/service"
	"grapevine/agent/tracing"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// tracingService sends spans to an OpenTelemetry collector.
func (s *Set) tracingService() service.Service {
	return service.Service{
		Run: func(context.Context) error {
			stopped := make(chan struct{})
			go func() {
				defer close(stopped)
				s.tracing.Run() // until StopTracing
			}()
			select {
			case <-stopped:
			case <-s.keepsTracing:
			}
			return nil
		},
		OnSwap: func() { s.tracing.Use(tracingConfig(s.Gateway.Table())) },
		Metrics: []prometheus.Collector{
			service.Counter("grapevine_trace_spans_sent_total", "Spans of requests that the OpenTelemetry collector has accepted.", s.tracing.Sent),
			service.Counter("grapevine_trace_spans_dropped_total", "Spans of requests that were dropped because the OpenTelemetry collector was too slow, could not be reached or refused them.", s.tracing.Dropped),
		},
	}
}

// KeepTracing lets all Runners end before StopTracing is called. Call it at most once.
func (s *Set) KeepTracing() { close(s.keepsTracing) }

// StopTracing waits until the last spans are sent, or ctx is done. All requests must have ended.
func (s *Set) StopTracing(ctx context.Context) {
	if s.tracing != nil {
		s.tracing.Close(ctx)
	}
}

// tracingConfig returns the tracing settings of a routing table, or nil if tracing is off.
func tracingConfig(t *gateway.Table) *tracing.Config {
	section := t.Tracing()
	if section == nil {
		return nil
	}
	c := &tracing.Config{URL: section.URL(), Headers: map[string]string{}, Service: cmp.Or(section.ServiceName, spec.DefaultServiceName)}
	for name, secret := range section.Headers {
		c.Headers[string(name)] = userinput.SecretText(t.Secret(spec.TLSRef(secret)))
	}
	if section.CA != "" {
		c.Roots = []byte(userinput.SecretText(t.Secret(section.CA)))
	}
	return c
}
