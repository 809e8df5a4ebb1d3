package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/problem"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// Problems collects what this controller reports to `kvorum cluster health`, whether or not it is active. Every source
// must be safe for concurrent use and must not block. A source may return one problem per partition, because problems
// with the same text are merged.
func (c *controllerRole) Problems() []problem.Problem {
	var all []problem.Problem
	all = append(all, c.ctl.OfflinePartitions()...)
	all = append(all, c.storageProblems()...)
	return all
}

// describeProblems handles DescribeProblems on a controller.
func (c *controllerRole) describeProblems(_ context.Context, r *protocol.Request) kmsg.Response {
	q, err := protocol.ReadProblemsQuery(r)
	if err == nil && q.ActiveController && !c.ctl.State().Active {
		err = errors.NotController.Err()
	}
	if err != nil {
		return protocol.Failure(r, err)
	}
	return protocol.ProblemsResponse(r, c.Problems())
}
