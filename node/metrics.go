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
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/node/dashboards"
	"kvorum/quorum"
)

const (
	// headerTime and headerBytes bound what a peer of the metrics port may be slow
	// with and how much of it is read; nobody sends a body.
	headerTime  = 5 * time.Second
	headerBytes = 16 << 10
	// answerTime bounds the writing of an answer: as long as Prometheus waits at
	// most by default, and more.
	answerTime = 30 * time.Second
	// healthTime is how long a loop may take to show that it turns.
	healthTime = 3 * time.Second
	// scrapes is how many may be under way: each goes through all partitions.
	scrapes = 2
)

// observed is what the HTTP port shows of a node; what the node has not is nil.
type observed struct {
	node       kafka.NodeID
	controller *quorum.Controller
	raft       func(io.Writer) // Raft's own metrics in Prometheus' text format
	broker     *broker.Broker
	problems   func() []problem.Problem
	disk       *diskspace.Disk // of the metadata log
	phase      string          // why the node does not serve; "" when it does
	migration  prometheus.Collector
	expiry     prometheus.Collector // of the Raft port's certificates
	// certificates are those of the controller's listeners; a broker tells of its own.
	certificates prometheus.Collector
	meter        prometheus.Collector
	trails       prometheus.Collector // of the audit
	logger       *slog.Logger
}

// handler answers the three addresses.
func (o *observed) handler() *http.ServeMux {
	registry := prometheus.NewRegistry()
	registry.MustRegister(o.meter, diskspace.Collector(o.disks), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if o.controller != nil {
		registry.MustRegister(o.controller.Collector())
	}
	for _, more := range []prometheus.Collector{o.migration, o.expiry, o.certificates, o.trails} {
		if more != nil {
			registry.MustRegister(more)
		}
	}
	if o.broker != nil {
		registry.MustRegister(o.broker.Collector())
	}
	scrape := promhttp.HandlerFor(dashboards.Gatherer(registry), promhttp.HandlerOpts{DisableCompression: true, MaxRequestsInFlight: scrapes})
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		scrape.ServeHTTP(w, r)
		if o.raft != nil {
			o.raft(w)
		}
	})
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) { o.answer(w, r, func(h *health) bool { return h.Alive }) })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) { o.answer(w, r, func(h *health) bool { return h.Ready }) })
	return mux
}

// disks are those of the metadata log and of a broker's log directories, each directory
// once.
func (o *observed) disks() []diskspace.Status {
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

// health is what /health and /ready answer: the same JSON, each with its own
// status code.
type health struct {
	Node  kafka.NodeID `json:"node"`
	Roles []string     `json:"roles"`
	// Alive is whether the loops of the node turn, Ready whether it does its work;
	// Reasons say why not.
	Alive      bool           `json:"alive"`
	Ready      bool           `json:"ready"`
	Reasons    []string       `json:"reasons,omitempty"`
	Controller *quorum.Health `json:"controller,omitempty"`
	Broker     *broker.Health `json:"broker,omitempty"`
	// Disks are those of the node's directories that are watched.
	Disks []diskspace.Status `json:"disks,omitempty"`
}

func (o *observed) health(ctx context.Context) *health {
	ctx, cancel := context.WithTimeout(ctx, healthTime)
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
func (o *observed) metadataProblems() (reasons []string) {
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

// answer writes the health, with 200 where it is good and 503 where it is not.
func (o *observed) answer(w http.ResponseWriter, r *http.Request, good func(*health) bool) {
	h := o.health(r.Context())
	w.Header().Set("Content-Type", "application/json")
	if !good(h) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if err := json.NewEncoder(w).Encode(h); err != nil {
		o.logger.Debug("answer a health check", "error", err)
	}
}
