package metric

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Pair is a label with its value. Samples can share it.
type Pair = *dto.LabelPair

// NewPair returns a Pair.
func NewPair(name, value string) Pair { return &dto.LabelPair{Name: &name, Value: &value} }

// Count returns the sample of a counter. labels must be sorted by name. A scrape holds all samples in memory, and this one
// takes less than half of what prometheus.NewConstMetric takes.
func Count(desc *prometheus.Desc, n uint64, labels ...Pair) prometheus.Metric {
	if n == 0 {
		return &count{desc, labels, zero}
	}
	return &count{desc, labels, &dto.Counter{Value: new(float64(n))}}
}

var zero = &dto.Counter{Value: new(0.0)}

type count struct {
	desc   *prometheus.Desc
	labels []Pair
	value  *dto.Counter
}

func (c *count) Desc() *prometheus.Desc { return c.desc }

func (c *count) Write(out *dto.Metric) error {
	out.Label, out.Counter = c.labels, c.value
	return nil
}
