package node

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/diskspace"
	"kvorum/internal/problem"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft"
)

// Problems collects what this controller reports to `kvorum cluster health`, whether or not it is active. Every source
// must be safe for concurrent use and must not block. A source may return one problem per partition, because problems
// with the same text are merged.
func (c *controllerRole) Problems() []problem.Problem {
	var all []problem.Problem
	all = append(all, c.ctl.OfflinePartitions()...)
	all = append(all, c.ctl.RecordedLosses()...)
	all = append(all, c.ctl.DemotedBrokers()...)
	all = append(all, c.ctl.DuplicateBrokers()...)
	all = append(all, c.ctl.BalancerProblems()...)
	all = append(all, c.ctl.GuardrailProblems()...)
	all = append(all, c.ctl.DefaultsProblems()...)
	all = append(all, c.storageProblems()...)
	all = append(all, c.restoredProblems()...)
	all = append(all, c.divergedProblems()...)
	all = append(all, c.dependencyProblems()...)
	all = append(all, c.ctl.SkewProblems()...)
	all = append(all, c.disk.Problems(c.cfg.ID)...)
	all = append(all, c.diskSpaceProblems()...)
	return all
}

// relayedProblems returns the problems that a standby reports through the active controller. A combined node reports through its broker instead.
func (c *controllerRole) relayedProblems() ([]problem.Problem, bool) {
	if c.monitoredBroker.Load() != nil {
		return nil, false
	}
	return c.Problems(), true
}

// diskSpaceProblems reports the disk of a dedicated controller. A health check reads the disks of a combined node from its broker.
func (c *controllerRole) diskSpaceProblems() []problem.Problem {
	s := c.disk.Status()
	if c.cfg.Broker != nil || s.State == diskspace.Enough && !s.Stalled {
		return nil
	}
	free := fmt.Sprintf("%s of %s free", diskspace.Size(s.Free), diskspace.Size(s.Total))
	if s.LowOnInodes() {
		free = fmt.Sprintf("%d of %d inodes free", s.FreeFiles, s.Files)
	}
	return []problem.Problem{problem.ControllerLowOnSpace(int32(c.cfg.ID), free, s.Directory)}
}

// restoredProblems explains why a controller that runs on a copy of its metadata log does not vote.
func (c *controllerRole) restoredProblems() []problem.Problem {
	voters := c.log.AwaitedVoters()
	if len(voters) == 0 {
		return nil
	}
	return []problem.Problem{{
		Kind:    problem.ControllerRestored,
		Summary: fmt.Sprintf("the metadata log of controller %d is a copy, so it does not vote until controllers %v are running", c.cfg.ID, voters),
		Impact:  "no controller can become active without a majority of the other voters",
		Remedy:  raft.RestoredRemedy(filepath.Join(c.cfg.MetadataLogDir, nodedir.MetadataDir)),
	}}
}

// divergedProblems reports the voters that have exited because the metadata log has forked.
func (c *controllerRole) divergedProblems() (all []problem.Problem) {
	for _, id := range c.log.DivergedVoters() {
		all = append(all, problem.Problem{
			Kind:    problem.ControllersDiverged,
			Summary: fmt.Sprintf("controller %d has exited because the controllers have committed different metadata", id),
			Impact:  "the quorum may have lost committed metadata, so its ISRs may be outdated, and the stopped node may have the only copy of some records",
			Remedy:  "keep every disk, do not run an unclean election, and recover the quorum from the metadata log of a controller that was not restored",
		})
	}
	return all
}

// describeProblems handles DescribeProblems on a controller.
func (c *controllerRole) describeProblems(_ context.Context, _ controller.Caller, r *protocol.Request) kmsg.Response {
	q, err := protocol.ReadProblemsQuery(r)
	if err == nil && q.ActiveController && !c.ctl.State().Active {
		err = errcode.NotController.Err()
	}
	if err != nil {
		return protocol.Failure(r, err)
	}
	if !c.ctl.State().Active {
		return protocol.ProblemsResponse(r, c.Problems())
	}
	// The problems of the standbys are not among the node's own, because those also decide whether the node is ready.
	relayed, relays := c.ctl.RelayedProblems()
	return protocol.RelayedProblemsResponse(r, append(c.Problems(), relayed...), relays)
}
