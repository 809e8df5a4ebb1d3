package meter

import (
	"net/netip"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/histogram"
	"kvorum/listener"
	"kvorum/protocol/errcode"
)

func (m *Meter) recordRefused(_ netip.AddrPort, why listener.Reason) { m.refused[why].Add(1) }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("kafka_"+name, help, labels, nil)
}

// These metrics correspond to kafka.network:type=RequestMetrics and kafka.server:type=socket-server-metrics.
var (
	descRequests      = desc("request_requests_total", "Completed requests.", "request", "version")
	descErrors        = desc("request_errors_total", "Error codes in responses, including NONE.", "request", "error")
	descRequestBytes  = desc("request_request_bytes_total", "Total size of requests in bytes.", "request")
	descResponseBytes = desc("request_response_bytes_total", "Total size of responses in bytes.", "request")
	descTotal         = desc("request_total_time_seconds", "Request latency, from the last byte of the request to the last byte of the response.", "request")
	descQueue         = desc("request_request_queue_time_seconds", "Time a request waited before it was handled.", "request")
	descLocal         = desc("request_local_time_seconds", "Time spent processing a request locally.", "request")
	descRemote        = desc("request_remote_time_seconds", "Time a request waited for replicas, the controller, group members or new records.", "request")
	descThrottle      = desc("request_throttle_time_seconds", "Time a client was throttled by quotas.", "request")
	descSend          = desc("request_response_send_time_seconds", "Time spent encoding and sending the response.", "request")

	descOpen    = desc("socket_server_connection_count", "Open connections.")
	descOpened  = desc("socket_server_connection_creation_total", "Connections opened.")
	descClosed  = desc("socket_server_connection_close_total", "Connections closed, by reason.", "reason")
	descRefused = prometheus.NewDesc("kvorum_listener_refused_connections_total",
		"Connections rejected before they were served, by the limit that rejected them.", []string{"reason"}, nil)
)

// Describe implements prometheus.Collector. It sends no descriptors, which makes the collector unchecked.
func (m *Meter) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *Meter) Collect(out chan<- prometheus.Metric) {
	for slot := range m.apis {
		if a := m.apis[slot].Load(); a != nil {
			a.collect(keyOf(slot).String(), out)
		}
	}
	opened, ended := m.opened.Load(), uint64(0)
	for why := range m.closed {
		n := m.closed[why].Load()
		if ended += n; n > 0 {
			out <- counter(descClosed, n, listener.Reason(why).String())
		}
		if n := m.refused[why].Load(); n > 0 {
			out <- counter(descRefused, n, listener.Reason(why).String())
		}
	}
	out <- counter(descOpened, opened)
	out <- prometheus.MustNewConstMetric(descOpen, prometheus.GaugeValue, float64(opened-min(opened, ended)))
}

func counter(d *prometheus.Desc, n uint64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
}

func (a *api) collect(name string, out chan<- prometheus.Metric) {
	for v := range a.versions {
		if n := a.versions[v].Load(); n > 0 {
			out <- counter(descRequests, n, name, strconv.Itoa(v))
		}
	}
	if c := a.codes.Load(); c != nil {
		for i := range c.counts {
			if n := c.counts[i].Load(); n > 0 {
				out <- counter(descErrors, n, name, errcode.Code(i-1).String())
			}
		}
	}
	out <- counter(descRequestBytes, a.requestBytes.Load(), name)
	out <- counter(descResponseBytes, a.responseBytes.Load(), name)
	for d, h := range map[*prometheus.Desc]*histogram.Times{
		descTotal: &a.total, descQueue: &a.queue, descLocal: &a.local, descRemote: &a.remote, descThrottle: &a.throttle, descSend: &a.send,
	} {
		out <- h.Metric(d, name)
	}
}
