package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/security/expiry"
)

const (
	// forwardAttempts is the number of brokers through which a health check tries to reach the active controller.
	forwardAttempts = 3
	// relayAttempts and relayPause give the standbys two seconds to report to a controller that has just become active.
	relayAttempts, relayPause = 10, 200 * time.Millisecond
)

// nodeReport is the outcome of DescribeProblems for one node. A node that does not know the request has an empty one.
type nodeReport struct {
	node       int32
	controller bool // the request was meant for a controller, not for a broker
	problems   []problem.Problem
	err        error
	variant    problem.Case // qualifies err
}

// collectProblems requests the problems of every broker that responds, and of the controllers. On a secured cluster, a dedicated controller usually rejects
// this client. The standbys therefore relay their problems to the active controller, which the brokers can reach.
func collectProblems(ctx context.Context, c *conn.Cluster, brokers, controllers []cluster.BrokerInfo, quorum *quorumView) []nodeReport {
	fromBrokers, fromControllers := make([]nodeReport, len(brokers)), make([]nodeReport, len(controllers))
	var direct sync.WaitGroup
	direct.Go(func() {
		conn.EachBroker(controllers, func(i int, b *cluster.BrokerInfo) {
			fromControllers[i] = nodeReport{node: b.ID, controller: true}
			fromControllers[i].problems, fromControllers[i].err = c.Access.ControllerProblems(ctx, b.Address())
		})
	})
	serving := make([]bool, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		r := &fromBrokers[i]
		if r.node = b.ID; !b.Answers() {
			return // checkBrokerStates reports it
		}
		if serving[i], r.err = c.Access.ServesOwn(ctx, b.Address(), conn.ResponseTimeout, protocol.KeyDescribeProblems); serving[i] {
			r.problems, r.err = c.Access.DescribeProblems(ctx, b.Address(), protocol.ProblemsQuery{})
		}
	})
	var forwarders []string
	for i, b := range brokers {
		if quorum.reportsProblems && serving[i] && b.State == cluster.BrokerUp {
			forwarders = append(forwarders, b.Address())
		}
	}
	active, err := activeControllerProblems(ctx, c, forwarders)
	direct.Wait()
	// A controller that this client has not reached needs no finding if its problems were relayed, or if another finding already explains the gap.
	accounted := func(r nodeReport) bool {
		return r.err == nil || err != nil || !quorum.reportsProblems || slices.Contains(quorum.lagging, fmt.Sprint(r.node)) ||
			len(forwarders) > 0 && r.node == quorum.leader || active.Relays != nil && slices.Contains(active.Relays.Complete, r.node)
	}
	cannotRelay := func(r nodeReport) bool { return active.Relays == nil || slices.Contains(active.Relays.Partial, r.node) }
	for range relayAttempts {
		if !slices.ContainsFunc(fromControllers, func(r nodeReport) bool { return !accounted(r) && !cannotRelay(r) }) || !clock.Sleep(ctx, relayPause) {
			break
		}
		active, err = activeControllerProblems(ctx, c, forwarders)
	}
	for i, r := range fromControllers {
		if accounted(r) {
			fromControllers[i].err = nil
		} else if cannotRelay(r) {
			fromControllers[i].variant = problem.NotRelayed
		}
	}
	return slices.Concat(fromBrokers, fromControllers, []nodeReport{{node: quorum.leader, controller: true, problems: active.Problems, err: err}})
}

// activeControllerProblems requests the active controller's report through the first of the brokers that succeeds. It is empty if there are no brokers.
func activeControllerProblems(ctx context.Context, c *conn.Cluster, brokers []string) (conn.ProblemReport, error) {
	return conn.Hedge[conn.ProblemReport]{
		Attempts: min(len(brokers), forwardAttempts),
		Send: func(ctx context.Context, i int) (conn.ProblemReport, error) {
			return c.Access.ProblemReport(ctx, brokers[i], protocol.ProblemsQuery{ActiveController: true})
		},
	}.Run(ctx)
}

// addReports adds a finding or warning for each distinct problem, and a finding for each node that failed to report.
func (h *Report) addReports(reports []nodeReport) {
	var all []problem.Problem
	for _, r := range reports {
		if all = append(all, r.problems...); r.err != nil {
			h.add(r.failure())
		}
	}
	for _, p := range problem.Merge(all) {
		sameDisk := func(f Finding) bool { return f.Kind == string(p.Kind) && slices.Equal(f.Brokers, p.Brokers) }
		if (p.Kind == problem.ControllerDiskLow || p.Kind == problem.BrokerDiskLow) && slices.ContainsFunc(h.Findings, sameDisk) {
			continue // Each measurement has other figures.
		}
		f := Finding{
			Of: OfBroker, Kind: string(p.Kind), Problem: p.Summary, Meaning: p.Impact, Remedy: p.Remedy,
			Partitions: append([]string{}, p.Partitions...), OmittedPartitions: p.OmittedPartitions, Brokers: p.Brokers,
		}
		fromBroker := false
		for _, r := range reports {
			if slices.ContainsFunc(r.problems, func(other problem.Problem) bool { return p.Same(&other) }) {
				f.ReportedBy = append(f.ReportedBy, r.node)
				fromBroker = fromBroker || !r.controller
			}
		}
		if concernsControllers(&p, fromBroker) {
			f.Of = OfControllers
		} else if p.Kind.ConcernsMirror() {
			f.Of = OfMirrors
		}
		slices.Sort(f.ReportedBy)
		f.ReportedBy = slices.Compact(f.ReportedBy)
		h.addAs(f, p)
	}
	h.explainCertificates()
}

// concernsControllers reports whether a problem is a finding about the controllers. All other problems, such as an unreachable or demoted broker,
// are findings about a broker even if a controller reports them.
func concernsControllers(p *problem.Problem, fromBroker bool) bool {
	switch p.Kind {
	case problem.ControllerStorageLost, problem.ControllerRestored, problem.ControllersDiverged, problem.RaftCertificateUntrusted,
		problem.GuardrailNotEnforced, problem.ControllerDiskLow:
		return true
	case problem.CertificateExpiring, problem.CertificateInvalid:
		return strings.Contains(p.Impact, expiry.Raft.Connections)
	case problem.DiskStalled:
		return !fromBroker
	}
	return false
}

func (r *nodeReport) failure() Finding {
	of, role := OfBroker, "broker"
	if r.controller {
		of, role = OfControllers, "controller"
	}
	f := unknown(of, fmt.Sprintf("%s %d did not report its problems", role, r.node), "the node has a condition that only it can detect, such as a lost log", r.err)
	f.degraded, f.variant = true, r.variant
	if r.variant == problem.NotRelayed {
		f.Remedy = "complete the upgrade or the migration, after which the brokers relay the problems of all controllers; until then, read the controller's log"
	}
	return f
}
