package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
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
func (c *Cluster) collectProblems(ctx context.Context, brokers, controllers []BrokerInfo, quorum *quorumView) []nodeReport {
	fromBrokers, fromControllers := make([]nodeReport, len(brokers)), make([]nodeReport, len(controllers))
	var direct sync.WaitGroup
	direct.Go(func() {
		eachBroker(controllers, func(i int, b *BrokerInfo) { fromControllers[i] = c.dedicatedControllerReport(ctx, b) })
	})
	serving := make([]bool, len(brokers))
	eachBroker(brokers, func(i int, b *BrokerInfo) {
		r := &fromBrokers[i]
		if r.node = b.ID; !b.Answers() {
			return // checkBrokerStates reports it
		}
		if serving[i], r.err = c.access.servesOwn(ctx, b.address(), responseTimeout, protocol.KeyDescribeProblems); serving[i] {
			r.problems, r.err = c.access.describeProblems(ctx, b.address(), protocol.ProblemsQuery{})
		}
	})
	active, attempts := nodeReport{node: quorum.leader, controller: true}, 0
	for i, b := range brokers {
		if !quorum.reportsProblems || !serving[i] || b.State != BrokerUp || attempts == forwardAttempts {
			continue
		}
		attempts++
		if active.problems, active.err = c.access.describeProblems(ctx, b.address(), protocol.ProblemsQuery{ActiveController: true}); active.err == nil {
			break
		}
	}
	direct.Wait()
	return slices.Concat(fromBrokers, fromControllers, []nodeReport{active})
}

// dedicatedControllerReport requests a dedicated controller's problems. The report is empty if the controller rejects this client, as is usual on a
// secured cluster.
func (c *Cluster) dedicatedControllerReport(ctx context.Context, controller *BrokerInfo) nodeReport {
	r := nodeReport{node: controller.ID, controller: true}
	r.problems, r.err = c.access.controllerProblems(ctx, controller.address())
	if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
		r.err = nil
	}
	return r
}

// controllerProblems returns nothing if the controller at address is unreachable or does not support the request.
func (a Access) controllerProblems(ctx context.Context, address string) ([]problem.Problem, error) {
	if serves, _ := a.servesOwn(ctx, address, controllerProbeTimeout, protocol.KeyDescribeProblems); !serves {
		return nil, nil
	}
	return a.describeProblems(ctx, address, protocol.ProblemsQuery{})
}

// servesOwn reports whether the listener at address serves one of kvorum's own requests.
func (a Access) servesOwn(ctx context.Context, address string, timeout time.Duration, key protocol.Key) (bool, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1"
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := sendRequest[*kmsg.ApiVersionsResponse](ctx, address, timeout, req, a.connectOptions()...)
	return err == nil && protocol.ServesOwnRequest(&resp.UnknownTags, key), err
}

func (a Access) describeProblems(ctx context.Context, address string, q protocol.ProblemsQuery) (problems []problem.Problem, err error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	a.Timeout = min(a.Timeout, 2*responseTimeout)
	body, err := a.queryNode(ctx, "node", address, protocol.NewDocumentRequest(protocol.KeyDescribeProblems, "", document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := documentError(resp); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(resp.Document, &problems); err != nil {
		return nil, fmt.Errorf("invalid DescribeProblems response: %w", err)
	}
	return problems, nil
}

// addReports adds a finding or warning for each distinct problem, and a finding for each node that failed to report.
func (h *Health) addReports(reports []nodeReport) {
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
		}
		fromBroker := false
		for _, r := range reports {
			if slices.ContainsFunc(r.problems, func(other problem.Problem) bool { return p.Same(&other) }) {
				f.ReportedBy = append(f.ReportedBy, r.node)
				fromBroker = fromBroker || !r.controller
			}
		}
		if concernsControllers(p.Kind, fromBroker) {
			f.Of = OfControllers
		}
		slices.Sort(f.ReportedBy)
		if f.ReportedBy = slices.Compact(f.ReportedBy); p.Warning {
			h.Warnings = append(h.Warnings, f)
		} else {
			h.Findings = append(h.Findings, f)
		}
	}
}

// concernsControllers reports whether a problem is a finding about the controllers. All other problems, such as an unreachable or demoted broker,
// are findings about a broker even if a controller reports them.
func concernsControllers(kind problem.Kind, fromBroker bool) bool {
	switch kind {
	case problem.ControllerStorageLost, problem.ControllerRestored, problem.RaftCertificateUntrusted:
		return true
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
		Of: of, Problem: fmt.Sprintf("%s %d did not report its problems (%s)", role, r.node, reason(r.err)), Partitions: []string{},
		Meaning: "this check is incomplete, because only the node itself can detect conditions such as a lost log",
		Remedy:  "check again, and read the node's log if the error persists",
	}
	if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
		f.Remedy = "run the check as a principal that has the DESCRIBE permission on the cluster"
	}
	return f
}
