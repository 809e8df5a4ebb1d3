package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/expiry"
)

// forwardAttempts is the number of brokers through which a health check tries to reach the active controller.
const forwardAttempts = 3

// nodeReport is the outcome of DescribeProblems for one node. A node that does not know the request has an empty one.
type nodeReport struct {
	node       int32
	controller bool // the request was meant for a controller, not for a broker
	problems   []problem.Problem
	err        error
}

// collectProblems requests the problems of every broker that responds, of every dedicated controller that this client
// can reach, and, through a broker, of the active controller.
func collectProblems(ctx context.Context, c *conn.Cluster, brokers, controllers []cluster.BrokerInfo, quorum *quorumView) []nodeReport {
	fromBrokers, fromControllers := make([]nodeReport, len(brokers)), make([]nodeReport, len(controllers))
	var direct sync.WaitGroup
	direct.Go(func() {
		conn.EachBroker(controllers, func(i int, b *cluster.BrokerInfo) { fromControllers[i] = dedicatedControllerReport(ctx, c, b) })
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
	active := nodeReport{node: quorum.leader, controller: true}
	active.problems, active.err = conn.Hedge[[]problem.Problem]{
		Attempts: min(len(forwarders), forwardAttempts),
		Send: func(ctx context.Context, i int) ([]problem.Problem, error) {
			return c.Access.DescribeProblems(ctx, forwarders[i], protocol.ProblemsQuery{ActiveController: true})
		},
	}.Run(ctx)
	direct.Wait()
	return slices.Concat(fromBrokers, fromControllers, []nodeReport{active})
}

// dedicatedControllerReport requests a dedicated controller's problems. The report is empty if the controller rejects this client, as is usual on a
// secured cluster.
func dedicatedControllerReport(ctx context.Context, c *conn.Cluster, controller *cluster.BrokerInfo) nodeReport {
	r := nodeReport{node: controller.ID, controller: true}
	r.problems, r.err = c.Access.ControllerProblems(ctx, controller.Address())
	if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
		r.err = nil
	}
	return r
}

// addReports adds a finding or warning for each distinct problem, and a finding for each node that failed to report.
func (h *Report) addReports(reports []nodeReport) {
	var all []problem.Problem
	for _, r := range reports {
		if all = append(all, r.problems...); r.err != nil {
			h.Findings = append(h.Findings, r.failure())
		}
	}
	for _, p := range problem.Merge(all) {
		f := Finding{
			Of: OfBroker, Kind: string(p.Kind), Problem: p.Summary, Meaning: p.Impact, Remedy: p.Remedy,
			Partitions: append([]string{}, p.Partitions...), OmittedPartitions: p.OmittedPartitions, Brokers: p.Brokers,
			Runbook: p.Kind.Runbook(),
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
		if f.ReportedBy = slices.Compact(f.ReportedBy); !p.Fails() {
			h.Warnings = append(h.Warnings, f)
		} else {
			h.Findings = append(h.Findings, f)
		}
	}
	h.explainCertificates()
}

// concernsControllers reports whether a problem is a finding about the controllers. All other problems, such as an unreachable or demoted broker,
// are findings about a broker even if a controller reports them.
func concernsControllers(p *problem.Problem, fromBroker bool) bool {
	switch p.Kind {
	case problem.ControllerStorageLost, problem.ControllerRestored, problem.ControllersDiverged, problem.RaftCertificateUntrusted,
		problem.GuardrailNotEnforced:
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
	f := Finding{
		Of: of, Problem: fmt.Sprintf("%s %d did not report its problems (%s)", role, r.node, conn.Reason(r.err)), Partitions: []string{},
		degraded: true,
		Meaning:  "this check is incomplete, because only the node itself can detect conditions such as a lost log",
		Remedy:   "check again, and read the node's log if the error persists",
		Runbook:  "docs/operate/runbooks.md#incomplete-health-check",
	}
	if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
		f.Remedy = "run the check as a principal that has the DESCRIBE permission on the cluster"
	}
	return f
}
