package agent

import (
	"errors"
	"strings"

	"github.com/prometheus/common/expfmt"

	"grapevine/agent/debugbundle"
)

// addToBundle adds the latest log lines and the metrics to a debug bundle.
func (a *Agent) addToBundle(b *debugbundle.Bundle) {
	b.AddLog(&a.logs.recent)
	var text strings.Builder
	families, err := a.metrics.registry.Gather() // it returns the other metrics if one fails
	for _, family := range families {
		_, failed := expfmt.MetricFamilyToText(&text, family)
		err = errors.Join(err, failed)
	}
	b.AddMetrics(text.String())
	if err != nil {
		b.Missing("metrics.txt", err)
	}
}
