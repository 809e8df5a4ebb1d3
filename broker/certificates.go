package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"kvorum/listener/secure"
)

// Certificates is a Prometheus collector for the expiration times of listener certificates. It exports a controller's certificates under the same
// metric name as a broker's.
type Certificates []*secure.Server

// Describe implements prometheus.Collector; see collector.
func (Certificates) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Certificates) Collect(out chan<- prometheus.Metric) {
	for _, certificate := range c {
		certificateMetric.emit(out, certificate.Expiry().Unix(), certificate.Listener())
	}
}
