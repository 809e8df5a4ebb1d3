package conn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
	"kvorum/admin/internal/disklimit"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// controllerProbeTimeout is the timeout for direct requests to a controller. It is short because many clients cannot reach the controllers at all.
const controllerProbeTimeout = 2 * time.Second

// ControllerDisk returns a controller's disk usage, or nil if the controller does not report it.
func ControllerDisk(ctx context.Context, address string, more ...kgo.Opt) *kmsg.DescribeLogDirsResponseDir {
	dirs, err := LogDirs(ctx, address, controllerProbeTimeout, more...)
	if err != nil || len(dirs) != 1 {
		return nil
	}
	return &dirs[0]
}

// withCauses replaces the errors of controllers that know of no active controller with the cause, if they report one.
func (a Access) withCauses(ctx context.Context, failed []error) []error {
	causes := slices.Clone(failed)
	var wg sync.WaitGroup
	for i, err := range failed {
		var none *failure.NoController
		if !errors.As(err, &none) {
			continue
		}
		wg.Go(func() {
			if cause := a.whyNotElecting(ctx, a.Brokers[i]); cause != "" {
				causes[i] = &failure.NoController{Said: cause}
			}
		})
	}
	wg.Wait()
	return causes
}

// whyNotElecting returns what keeps a running controller out of elections, or "" if it reports nothing.
func (a Access) whyNotElecting(ctx context.Context, address string) string {
	if d := ControllerDisk(ctx, address, a.ConnectOptions()...); d != nil && (d.ErrorCode != 0 || disklimit.Low(d, disklimit.Parse(disklimit.Defaults()))) {
		return "running, but low on disk space: " + disklimit.DescribeFree(d) + " for " + d.Dir
	}
	problems, _ := a.ControllerProblems(ctx, address) // The caller has a less specific error.
	for _, p := range problems {
		if p.Kind == problem.ControllerRestored || p.Kind == problem.CertificateInvalid && p.Fails() {
			return p.Describe()
		}
	}
	return ""
}

// LogDirs returns a node's log directories without their partitions.
func LogDirs(ctx context.Context, address string, timeout time.Duration, more ...kgo.Opt) ([]kmsg.DescribeLogDirsResponseDir, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // empty requests no topics; nil would request all
	resp, err := Send[*kmsg.DescribeLogDirsResponse](ctx, address, timeout, req, more...)
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode == 0 && len(resp.Dirs) == 0: // Before version 3, the response has no error code for a denied request.
		return nil, errcode.ClusterAuthorizationFailed.Err()
	}
	return resp.Dirs, errcode.Code(resp.ErrorCode).Err()
}

// ControllerProblems returns nothing if the controller at address does not support the request.
func (a Access) ControllerProblems(ctx context.Context, address string) ([]problem.Problem, error) {
	if serves, err := a.ServesOwn(ctx, address, controllerProbeTimeout, protocol.KeyDescribeProblems); !serves {
		return nil, err
	}
	return a.DescribeProblems(ctx, address, protocol.ProblemsQuery{})
}

// DescribeProblems returns the problems that the node at address reports.
func (a Access) DescribeProblems(ctx context.Context, address string, q protocol.ProblemsQuery) ([]problem.Problem, error) {
	report, err := a.ProblemReport(ctx, address, q)
	return report.Problems, err
}

// ProblemReport is the content of a DescribeProblems response.
type ProblemReport struct {
	Problems []problem.Problem
	// Relays is nil unless the report is from an active controller whose release supports it.
	Relays *protocol.ProblemRelays
}

// ProblemReport sends a DescribeProblems request to the node at address.
func (a Access) ProblemReport(ctx context.Context, address string, q protocol.ProblemsQuery) (ProblemReport, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return ProblemReport{}, err
	}
	a.Timeout = min(a.Timeout, 2*ResponseTimeout)
	body, err := a.QueryNode(ctx, "node", address, protocol.NewDocumentRequest(protocol.KeyDescribeProblems, "", document))
	if err != nil {
		return ProblemReport{}, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := DocumentError(resp); err != nil {
		return ProblemReport{}, err
	}
	var report ProblemReport
	if err = jsondoc.Decode(resp.Document, &report.Problems); err == nil && len(resp.Data) > 0 {
		err = jsondoc.Decode(resp.Data, &report.Relays)
	}
	if err != nil {
		return ProblemReport{}, fmt.Errorf("invalid DescribeProblems response: %w", err)
	}
	return report, nil
}
