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
)

// controllerProbeTimeout is the timeout for direct requests to a controller. It is short because many clients cannot reach the controllers at all.
const controllerProbeTimeout = 2 * time.Second

// ControllerDisk returns a controller's disk usage, or nil if the controller does not report it.
func ControllerDisk(ctx context.Context, address string, more ...kgo.Opt) *kmsg.DescribeLogDirsResponseDir {
	dirs := LogDirs(ctx, address, controllerProbeTimeout, more...)
	if len(dirs) != 1 {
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

// LogDirs returns a node's log directories without their partitions, or nil if the request fails.
func LogDirs(ctx context.Context, address string, timeout time.Duration, more ...kgo.Opt) []kmsg.DescribeLogDirsResponseDir {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // empty requests no topics; nil would request all
	resp, err := Send[*kmsg.DescribeLogDirsResponse](ctx, address, timeout, req, more...)
	if err != nil || resp.ErrorCode != 0 {
		return nil
	}
	return resp.Dirs
}

// ControllerProblems returns nothing if the controller at address is unreachable or does not support the request.
func (a Access) ControllerProblems(ctx context.Context, address string) ([]problem.Problem, error) {
	if serves, _ := a.ServesOwn(ctx, address, controllerProbeTimeout, protocol.KeyDescribeProblems); !serves {
		return nil, nil
	}
	return a.DescribeProblems(ctx, address, protocol.ProblemsQuery{})
}

// DescribeProblems returns the problems that the node at address reports.
func (a Access) DescribeProblems(ctx context.Context, address string, q protocol.ProblemsQuery) (problems []problem.Problem, err error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	a.Timeout = min(a.Timeout, 2*ResponseTimeout)
	body, err := a.QueryNode(ctx, "node", address, protocol.NewDocumentRequest(protocol.KeyDescribeProblems, "", document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := DocumentError(resp); err != nil {
		return nil, err
	}
	if err := jsondoc.Decode(resp.Document, &problems); err != nil {
		return nil, fmt.Errorf("invalid DescribeProblems response: %w", err)
	}
	return problems, nil
}
