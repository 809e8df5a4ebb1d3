package quorum

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/problem"
	"kvorum/protocol"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/errcode"
	"kvorum/quorum/balancer"
	"kvorum/quorum/core"
	"kvorum/quorum/loads"
)

// runBalancerTasks collects the loads for the balancer's tasks and runs them, until ctx is done.
func (c *Controller) runBalancerTasks(ctx context.Context) {
	collector := loads.New(loads.Config{
		Dial: c.cfg.Dial, ClientID: clientID, InterBrokerListener: c.cfg.Core.InterBrokerListener, CanUseInterBroker: c.cfg.Core.CanUseInterBroker,
	})
	c.balancerTasks.each(ctx, func(t *balancer.Task) {
		snapshot := collector.Collect(ctx, t.Image, t.Query)
		if ctx.Err() != nil {
			return
		}
		select {
		case c.events <- queued{event: core.BalancerResult{Result: t.Run(snapshot)}}:
		case <-ctx.Done():
		}
	})
}

// describeBalancer handles DescribeBalancer. It builds the document from the published view, so a large plan does not delay the loop.
func (c *Controller) describeBalancer(r *protocol.Request) kmsg.Response {
	var q api.Query
	req := r.Body.(*protocol.DocumentRequest)
	if len(req.Document) > 0 && req.Decode(&q) != nil || q.PlanMoves < 0 {
		return protocol.Failure(r, errcode.New(errcode.InvalidRequest, "invalid DescribeBalancer document: %.100q", req.Document))
	}
	view := c.State().Balancer
	if view == nil {
		return protocol.Failure(r, errcode.NotController.Err())
	}
	resp := r.Response().(*protocol.DocumentResponse)
	status := view.Status(c.nowMs(), min(cmp.Or(q.PlanMoves, api.DefaultPlanMoves), api.MaxPlanMoves))
	resp.Document, _ = json.Marshal(balancer.OnWallClock(status, c.wallAheadMs(time.Now()))) // a Status always encodes
	return resp
}

// BalancerProblems reports a balancer or a decommission that is stuck. Only the active controller reports them. Safe for concurrent use.
func (c *Controller) BalancerProblems() []problem.Problem {
	if view := c.State().Balancer; view != nil {
		return view.Problems(c.nowMs())
	}
	return nil
}

var (
	descBalancerState = prometheus.NewDesc("kvorum_balancer_state", "Always 1. The labels hold the balancer's mode and state.", []string{"mode", "state"}, nil)
	descBalancerHolds = prometheus.NewDesc("kvorum_balancer_holds", "Number of reasons why the balancer starts no moves, by kind.", []string{"kind"}, nil)
	descPlannedMoves  = prometheus.NewDesc("kvorum_balancer_planned_moves", "Number of planned moves that have not started, by goal.", []string{"goal"}, nil)
	descEndedMoves    = prometheus.NewDesc("kvorum_balancer_moves_total", "Number of the balancer's moves that have ended, by outcome.", []string{"outcome"}, nil)

	descMoving        = desc("kvorum_balancer", "moves_in_progress", "Number of the balancer's moves that are copying data.")
	descBytesLeft     = desc("kvorum_balancer", "remaining_bytes", "Bytes that the balancer has yet to copy. It is absent if a size is unknown.")
	descFindings      = desc("kvorum_balancer", "findings", "Number of violations of the balancer's goals that no move can fix.")
	descThrottle      = desc("kvorum_balancer", "throttle_bytes_per_second", "Rate at which each broker may copy data for the balancer, after back-off.")
	descDraining      = desc("kvorum_balancer", "decommissions_in_progress", "Number of brokers that are being drained.")
	descBalancerStuck = desc("kvorum_balancer", "stuck", "1 if the balancer or a decommission has work and has made no progress for ten intervals, otherwise 0.")
	descEvaluations   = desc("kvorum_balancer", "evaluations_total", "Number of times that the balancer has evaluated the cluster.")
	descMovedBytes    = desc("kvorum_balancer", "moved_bytes_total", "Size in bytes of the balancer's completed moves, as far as it is known.")
	descBackOffs      = desc("kvorum_balancer", "back_offs_total", "Number of times that the balancer has lowered its throttle because replicas fell out of sync.")
)

// collectBalancer exports the balancer's metrics. Only the active controller has them.
func collectBalancer(view *balancer.View, nowMs int64, out chan<- prometheus.Metric) {
	if view == nil {
		return
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	s := view.Status(nowMs, 0)
	gauge(descBalancerState, 1, string(s.Mode), string(s.State))
	holds, draining := map[api.HoldKind]float64{}, 0.0
	for _, h := range s.Holds {
		holds[h.Kind]++
	}
	for kind, n := range holds {
		gauge(descBalancerHolds, n, string(kind))
	}
	for _, g := range s.Plan.Goals {
		gauge(descPlannedMoves, float64(g.Moves), g.Goal)
	}
	for _, d := range s.Decommissions {
		draining += b2f(d.State == api.DecommissionDraining)
	}
	if s.BytesLeft != api.Unknown {
		gauge(descBytesLeft, float64(s.BytesLeft))
	}
	gauge(descMoving, float64(len(s.Moving)))
	if s.Counters.Evaluations > 0 {
		gauge(descFindings, float64(len(s.Findings)+s.OmittedFindings))
	}
	gauge(descThrottle, float64(s.Throttle.BytesPerSecond))
	gauge(descDraining, draining)
	gauge(descBalancerStuck, b2f(view.Stuck(nowMs)))
	counter(descEvaluations, s.Counters.Evaluations)
	counter(descEndedMoves, s.Counters.MovesCompleted, string(api.OutcomeCompleted))
	counter(descEndedMoves, s.Counters.MovesCanceled, string(api.OutcomeCanceled))
	counter(descEndedMoves, s.Counters.MovesAbandoned, string(api.OutcomeAbandoned))
	counter(descMovedBytes, s.Counters.BytesMoved)
	counter(descBackOffs, s.Counters.BackOffs)
}
