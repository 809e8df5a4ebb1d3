package node

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/listener/meter"
)

type panickingCollector struct{}

func (panickingCollector) Describe(chan<- *prometheus.Desc) {}
func (panickingCollector) Collect(chan<- prometheus.Metric) { panic("broken") }

func TestFailingCollectorKeepsTheOtherMetrics(t *testing.T) {
	var log strings.Builder
	handler := (&statusSources{meter: meter.New(), migration: panickingCollector{}, logger: slog.New(slog.NewTextHandler(&log, nil))}).handler()
	for _, want := range []string{"\nkafka_socket_server_connection_count 0", `promhttp_metric_handler_errors_total{cause="gathering"} 1`} {
		page := httptest.NewRecorder()
		handler.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if page.Code != http.StatusOK || !strings.Contains(page.Body.String(), want) {
			t.Errorf("got status %d, want 200 and %q", page.Code, want)
		}
	}
	if !strings.Contains(log.String(), "metrics are missing") {
		t.Errorf("the failure was not logged: %s", log.String())
	}
}
