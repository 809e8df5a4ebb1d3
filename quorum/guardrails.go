package quorum

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/loglimit"
	"kvorum/internal/problem"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
)

var descViolations = prometheus.NewDesc("kvorum_controller_guardrail_violations_total",
	"Number of guardrail violations in requests to this controller. They were rejected in enforce mode, and accepted in warn mode.",
	[]string{"guardrail", "mode"}, nil)

// guardrailState is the part of guardrails that lives outside of the core.
type guardrailState struct {
	// reporting allows one report at a time, because a report visits every topic.
	reporting sync.Mutex

	mu     sync.Mutex // guards counts
	counts map[violationKind]int64
}

type violationKind struct {
	rule string
	mode guardrail.Mode
}

// describeGuardrails handles DescribeGuardrails from the committed image, so a report never delays the event loop.
func (c *Controller) describeGuardrails(ctx context.Context, from origin, r *protocol.Request) kmsg.Response {
	q, err := guardrail.ReadQuery(r.Body.(*protocol.DocumentRequest).Document)
	if err != nil {
		return protocol.Failure(r, err)
	}
	if q.NeedsController() {
		c.guardrails.reporting.Lock()
		defer c.guardrails.reporting.Unlock()
	}
	state := c.State()
	switch {
	case ctx.Err() != nil:
		return protocol.Failure(r, errcode.RequestTimedOut.Err())
	case !state.Active:
		return protocol.Failure(r, errcode.NotController.Err())
	}
	return guardrail.Respond(r, state.Image, c.cfg.Core.Settings.Static, from.principal.String(), q)
}

// recordViolations logs and counts the violations that the core has found. The node's logger limits the rate of each message.
func (c *Controller) recordViolations(tallies []guardrail.Tally) {
	for _, t := range tallies {
		v := t.First
		log := loglimit.Separate(c.logger, v.Rule).With("guardrail", v.Rule, "principal", t.Principal, "topic", v.Topic, "owner", v.Owner,
			"constraint", v.Constraint, "requested", v.Value, "allowed", v.Allowed, "violations", t.Count)
		if v.Mode == guardrail.Warn {
			log.Warn("accepted a request that violates a guardrail in warn mode")
		} else {
			log.Info("rejected a request that violates a guardrail")
		}
		c.guardrails.count(c.State().Image, violationKind{v.Rule, v.Mode}, t.Count)
	}
}

func (g *guardrailState) count(im *image.Image, kind violationKind, n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.counts[kind]; !known { // Dropping the counts of deleted rules bounds the map.
		names, kept := guardrail.Names(im), map[violationKind]int64{}
		maps.Copy(kept, g.counts)
		maps.DeleteFunc(kept, func(k violationKind, _ int64) bool { return !slices.Contains(names, k.rule) })
		g.counts = kept
	}
	g.counts[kind] += int64(n)
}

// collect reports both modes of every rule, also before the first violation, so that the first one is an increase.
func (g *guardrailState) collect(im *image.Image, out chan<- prometheus.Metric) {
	g.mu.Lock()
	counts := maps.Clone(g.counts)
	g.mu.Unlock()
	for _, name := range guardrail.Names(im) {
		for _, mode := range []guardrail.Mode{guardrail.Enforce, guardrail.Warn} {
			// Only the key of a corrupt entry is an invalid label value. GuardrailProblems reports that entry.
			if m, err := prometheus.NewConstMetric(descViolations, prometheus.CounterValue, float64(counts[violationKind{name, mode}]), name, string(mode)); err == nil {
				out <- m
			}
		}
	}
}

// GuardrailProblems reports guardrails that are not enforced. Safe for concurrent use.
func (c *Controller) GuardrailProblems() []problem.Problem { return guardrailProblems(c.State()) }

func guardrailProblems(state *core.State) (all []problem.Problem) {
	if !state.Active || !guardrail.Exist(state.Image) {
		return nil
	}
	_, invalid := guardrail.Stored(state.Image)
	for _, r := range invalid {
		all = append(all, problem.Problem{
			Kind:    problem.GuardrailNotEnforced,
			Summary: fmt.Sprintf("guardrail %s cannot be decoded: %s", r.Name, r.Error),
			Impact:  "the controller enforces only its deletion protection",
			Remedy:  "run the release that wrote the guardrail on all controllers, or delete the guardrail and set it again",
		})
	}
	return all
}
