package upstream

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/upstream/tlsclient"
)

// RejectedCertificates describes the certificates of a destination that this node did not accept.
type RejectedCertificates struct {
	Count  int       `json:"count" doc:"number of connections that failed because of the certificate since the address came into use, including health checks"`
	At     time.Time `json:"at" doc:"time of the last one"`
	Reason string    `json:"reason" doc:"why the last one was rejected: a value of the label reason of grapevine_upstream_rejected_certificates_total"`
	Detail string    `json:"detail" doc:"the same reason as a sentence"`
}

// rejectedCertificates records the certificates of an address that were not accepted, by requests and by health
// checks. A nil pointer is for an address without TLS.
type rejectedCertificates struct {
	refused
	logger  *slog.Logger
	address string
	of      *metrics
	events  metric.Events
}

// note counts a rejected certificate, and logs it unless there was a log line within refusedEvery.
func (r *rejectedCertificates) note(why *tlsclient.Rejection) {
	r.events.Do(func() { r.of.certificates.WithLabelValues(r.address, why.Reason()).Inc() })
	if since, due := r.record(why); due {
		r.logger.Warn("certificate rejected", "destination", r.address, "reason", why.Reason(), "detail", why.Error(), "rejected", since)
	}
}

// report returns nil if no certificate was rejected.
func (r *rejectedCertificates) report() *RejectedCertificates {
	if r == nil {
		return nil
	}
	return (*RejectedCertificates)(r.refused.report())
}

// drop removes the metrics of an address that is gone.
func (r *rejectedCertificates) drop() {
	if r == nil {
		return
	}
	r.events.Drop(func() { r.of.certificates.DeletePartialMatch(prometheus.Labels{"destination": r.address}) })
}
