package node

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kvorum/broker"
	"kvorum/internal/bounded/httplimit"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/loglimit"
	"kvorum/internal/problem"
	"kvorum/node/dashboards"
	"kvorum/quorum"
)

const (
	// headerTimeout and headerBytes limit the time and size of a request to the HTTP listener. Scrapes and probes have no body.
	headerTimeout = 5 * time.Second
	headerBytes   = 16 << 10
	// responseTimeout limits the time to write a response. It is longer than Prometheus's default scrape timeout.
	responseTimeout = 30 * time.Second
	// maxScrapes limits concurrent scrapes, because each one iterates over all partitions. An address gets only one slot, so that a client that
	// reads slowly cannot block Prometheus.
	maxScrapes = 2
)

// statusSources holds the components whose metrics and health the HTTP listener reports. Components that the node lacks are nil.
type statusSources struct {
	node       kafka.NodeID
	controller *quorum.Controller
	raft       func(io.Writer) // writes Raft's metrics in Prometheus text format
	broker     *broker.Broker
	problems   func() []problem.Problem
	disk       *diskspace.Disk // the metadata log's disk
	phase      string          // why the node is not serving; empty if it is
	migration  prometheus.Collector
	expiry     prometheus.Collector // expiry of the Raft certificates
	// certificates covers the controller listeners. A broker reports its own certificates.
	certificates prometheus.Collector
	meter        prometheus.Collector
	trails       prometheus.Collector // audit log metrics
	integrity    prometheus.Collector // corruption and repairs of the metadata log
	logger       *slog.Logger
}

// handler serves /metrics and the health checks.
func (o *statusSources) handler() *http.ServeMux {
	registry := prometheus.NewRegistry()
	registry.MustRegister(o.meter, diskCollector{o.disks}, taskCollector{o.controller}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if o.controller != nil {
		registry.MustRegister(o.controller.Collector())
	}
	for _, more := range []prometheus.Collector{o.migration, o.expiry, o.certificates, o.trails, o.integrity} {
		if more != nil {
			registry.MustRegister(more)
		}
	}
	if o.broker != nil {
		registry.MustRegister(o.broker.Collector())
	}
	scrape := promhttp.HandlerFor(dashboards.Gatherer(registry), promhttp.HandlerOpts{
		DisableCompression: true,
		// A failing collector loses only its own metrics. promhttp_metric_handler_errors_total counts the failures.
		ErrorHandling: promhttp.ContinueOnError, Registry: registry, ErrorLog: loglimit.ForLibrary(o.logger, "metrics are missing from a scrape"),
	})
	mux := http.NewServeMux()
	scrapes := httplimit.NewSemaphore(maxScrapes, 1)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), responseTimeout/2) // The rest remains for the response.
		defer cancel()
		err := scrapes.Do(ctx, httplimit.OwnerOf("", r.RemoteAddr), func() error {
			scrape.ServeHTTP(w, r)
			if o.raft != nil {
				o.raft(w)
			}
			return nil
		})
		if err != nil {
			http.Error(w, "Too many concurrent scrapes. Try again later.", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) { o.respond(w, r, func(h *health) bool { return h.Alive }) })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) { o.respond(w, r, func(h *health) bool { return h.Ready }) })
	mux.HandleFunc("GET /available", func(w http.ResponseWriter, r *http.Request) {
		o.respond(w, r, func(h *health) bool { return h.Available })
	})
	return mux
}

// disks returns the status of the metadata log directory and of the broker's log directories, without duplicates.
func (o *statusSources) disks() []diskspace.Status {
	all := []diskspace.Status{o.disk.Status()}
	if o.broker == nil {
		return all
	}
	for _, s := range o.broker.Disks() {
		if s.Directory != all[0].Directory {
			all = append(all, s)
		}
	}
	return all
}
