package conn

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvorum/internal/problem"
	"kvorum/protocol"
)

// stallCheckInterval limits the connections of a command that checks the peers of every broker. A broker takes longer than this to detect a stall.
const stallCheckInterval = time.Second

// stallChecks holds the time of each address's last check that found no stall.
type stallChecks struct {
	mu     sync.Mutex
	passed map[string]time.Time
}

func (s *stallChecks) due(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.passed[address]) >= stallCheckInterval
}

func (s *stallChecks) pass(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.passed == nil {
		s.passed = map[string]time.Time{}
	}
	s.passed[address] = time.Now()
}

// ReportsStall reports whether a broker lists a stalled disk among its problems. A failed request is no evidence of a stall, because this client may lack
// the permission, or may reach the broker only through a dialer of its caller.
func (c *Cluster) ReportsStall(ctx context.Context, address string) bool {
	if !c.stallChecks.due(address) {
		return false
	}
	if served, _ := c.Access.ServesOwn(ctx, address, ResponseTimeout, protocol.KeyDescribeProblems); served {
		problems, _ := c.Access.DescribeProblems(ctx, address, protocol.ProblemsQuery{})
		if slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Kind == problem.DiskStalled }) {
			return true
		}
	}
	if ctx.Err() == nil {
		c.stallChecks.pass(address)
	}
	return false
}
