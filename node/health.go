package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"kvorum/broker"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/quorum"
)

// healthTimeout is how long an event loop may take to respond to a liveness check.
const healthTimeout = 3 * time.Second

// health is the JSON body of /health, /ready and /available. The endpoints differ only in their status code.
type health struct {
	Node  kafka.NodeID `json:"node"`
	Roles []string     `json:"roles"`
	// Alive reports whether the node's event loops are responsive, and Ready whether the node is able to serve. Reasons explains why it is not.
	Alive   bool     `json:"alive"`
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons,omitempty"`
	// Available reports whether the node should receive new clients, and Unavailable explains why it should not. A broker stays available during the
	// faults that affect all brokers together, such as full disks or the loss of the quorum, because clients could otherwise reach none of them.
	Available   bool     `json:"available"`
	Unavailable []string `json:"unavailable_reasons,omitempty"`
	// KeepRunning explains why the node may be unable to start again. It is normally empty.
	KeepRunning string         `json:"keep_running,omitempty"`
	Controller  *quorum.Health `json:"controller,omitempty"`
	Broker      *broker.Health `json:"broker,omitempty"`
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
		o.addBroker(h)
	}
	o.addProblems(h)
	if o.phase != "" {
		h.notServing(o.phase)
	}
	h.Disks = o.disks()
	for _, d := range h.Disks {
		if reason := d.Problem(); reason != "" {
			h.Reasons = append(h.Reasons, fmt.Sprintf("%s (runbook: %s)", reason, o.diskRunbook(&d)))
		}
	}
	if o.broker == nil {
		h.Unavailable = h.Reasons
	}
	h.Ready, h.Available = h.Alive && len(h.Reasons) == 0, h.Alive && len(h.Unavailable) == 0
	return h
}

// notServing adds reasons why the node is neither ready nor available.
func (h *health) notServing(reasons ...string) {
	h.Reasons, h.Unavailable = append(h.Reasons, reasons...), append(h.Unavailable, reasons...)
}

func (o *statusSources) addBroker(h *health) {
	b := o.broker.Health()
	h.Roles = append(h.Roles, "broker")
	h.Broker, h.Alive = &b, h.Alive && b.Alive
	h.notServing(b.NotReady...)
	if o.broker.AwaitsOAuthKeys() {
		h.notServing("every listener requires OAUTHBEARER, and the OAuth provider's signing keys (JWKS) have not been fetched")
	}
	// One unavailable broker is enough to use up a disruption budget, which then protects the brokers that are in sync.
	if n := o.broker.MostOutOfSync(); n > 0 {
		h.Unavailable = append(h.Unavailable, fmt.Sprintf("no other broker has as many replicas out of sync (%d)", n))
	}
}

// addProblems adds the problems of the node's metadata. Problems of single partitions do not make a node unready.
func (o *statusSources) addProblems(h *health) {
	if o.problems == nil {
		return
	}
	for _, p := range o.problems() {
		if p.Kind == problem.MetadataDiverged || p.Kind == problem.ControllerStorageLost || p.Kind == problem.ControllerRestored {
			h.notServing(p.Describe())
		} else if p.Kind == problem.MetadataLogCorrupt {
			h.KeepRunning = p.Describe()
		}
	}
}

// diskRunbook returns the runbook for a disk that has a problem.
func (o *statusSources) diskRunbook(d *diskspace.Status) string {
	switch {
	case d.Unresponsive:
		return problem.DiskStalled.Runbook()
	case o.broker == nil:
		return "docs/operate/repair.md#controller-disk-full"
	}
	return "docs/operate/repair.md#broker-disk-full"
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
