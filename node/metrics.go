package node

import (
	"context"
	"encoding/json"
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
	// healthTimeout is how long an event loop may take to respond to a liveness check.
	healthTimeout = 3 * time.Second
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

// handler serves /metrics, /health and /ready.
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

// health is the JSON body of both /health and /ready. The two endpoints differ only in their status code.
type health struct {
	Node  kafka.NodeID `json:"node"`
	Roles []string     `json:"roles"`
	// Alive reports whether the node's event loops are responsive, and Ready whether the node is able to serve. Reasons explains why it is not.
	Alive      bool           `json:"alive"`
	Ready      bool           `json:"ready"`
	Reasons    []string       `json:"reasons,omitempty"`
	Controller *quorum.Health `json:"controller,omitempty"`
	Broker     *broker.Health `json:"broker,omitempty"`
	// Disks holds the status of the node's monitored directories.
	Disks []diskspace.Status `json:"disks,omitempty"`
}

func (o *statusSources) health(ctx context.Context) *health {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	h := &health{Node: o.node, Alive: true}
	if o.controller != nil {
		c := o.controller.Health(ctx)
		h.Roles = append(h.Roles, "controller")
		h.Controller, h.Alive = &c, h.Alive && c.Alive
		if c.Reason != "" {
			h.Reasons = append(h.Reasons, c.Reason)
		}
	}
	if o.broker != nil {
		b := o.broker.Health()
		h.Roles = append(h.Roles, "broker")
		h.Broker, h.Alive = &b, h.Alive && b.Alive
		h.Reasons = append(h.Reasons, b.NotReady...)
		if o.broker.AwaitsOAuthKeys() {
			h.Reasons = append(h.Reasons, "every listener requires OAUTHBEARER, and the OAuth provider's signing keys (JWKS) have not been fetched")
		}
	}
	h.Reasons = append(h.Reasons, o.metadataProblems()...)
	if o.phase != "" {
		h.Reasons = append(h.Reasons, o.phase)
	}
	h.Disks = o.disks()
	for _, d := range h.Disks {
		if reason := d.Problem(); reason != "" {
			h.Reasons = append(h.Reasons, reason)
		}
	}
	h.Ready = h.Alive && len(h.Reasons) == 0
	return h
}

// metadataProblems describes the problems that cut the whole node off from the cluster's metadata. Problems of single
// partitions do not make a node unready.
func (o *statusSources) metadataProblems() (reasons []string) {
	if o.problems == nil {
		return nil
	}
	for _, p := range o.problems() {
		if p.Kind == problem.MetadataDiverged || p.Kind == problem.ControllerStorageLost || p.Kind == problem.ControllerRestored {
			reasons = append(reasons, p.Summary+"; "+p.Remedy)
		}
	}
	return reasons
}

// respond writes the node's health with status 200 if good returns true, and 503 otherwise.
func (o *statusSources) respond(w http.ResponseWriter, r *http.Request, good func(*health) bool) {
	h := o.health(r.Context())
	w.Header().Set("Content-Type", "application/json")
	if !good(h) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if err := json.NewEncoder(w).Encode(h); err != nil {
		o.logger.Debug("cannot write health check response", "error", err)
	}
}
