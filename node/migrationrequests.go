package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	"kvorum/migration/progress"
	"kvorum/migration/run"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
)

// migrationHandlers returns the handlers for the migration requests.
func (c *controllerRole) migrationHandlers() map[protocol.Key]quorum.OwnHandler {
	r := c.migration
	return map[protocol.Key]quorum.OwnHandler{
		protocol.KeyDescribeMigration: func(_ context.Context, caller controller.Caller, req *protocol.Request) kmsg.Response {
			if r != nil {
				return describeMigration(disclosedTo(caller, progressOf(c.meta.NodeID, r)), req)
			}
			if s := c.ctl.State(); finalized(s) {
				return describeMigration(c.completedProgress(s), req)
			}
			return protocol.Failure(req, errNoMigration)
		},
		protocol.KeyAlterMigration: func(ctx context.Context, _ controller.Caller, req *protocol.Request) kmsg.Response {
			alter := req.Body.(*protocol.AlterMigrationRequest)
			if r == nil && alter.Action == protocol.FinalizeMigration && finalized(c.ctl.State()) {
				return req.Response()
			}
			if r == nil {
				return protocol.Failure(req, errNoMigration)
			}
			if err := alterMigration(ctx, r, alter); err != nil {
				return protocol.Failure(req, err)
			}
			return req.Response()
		},
	}
}

var errNoMigration = errcode.New(errcode.InvalidRequest,
	"this controller is not part of a migration from ZooKeeper: zookeeper.metadata.migration.enable is not set")

func describeMigration(p progress.Progress, req *protocol.Request) kmsg.Response {
	text, err := json.Marshal(p)
	if err != nil {
		panic("node: " + err.Error()) // unreachable: Progress has only strings, numbers and slices
	}
	resp := req.Response().(*protocol.DescribeMigrationResponse)
	resp.Progress = text
	return resp
}

// disclosedTo withholds the names of topics, groups and users in OnlyInLog, unless the caller is authorized to roll back.
func disclosedTo(caller controller.Caller, p progress.Progress) progress.Progress {
	if len(p.OnlyInLog) > 0 && !caller.MayAlterCluster() {
		p.OnlyInLog = []string{"items that are listed only for principals with ALTER on the cluster"}
	}
	return p
}

// progressOf converts a runner's status to the progress report for operators.
func progressOf(node kafka.NodeID, r *run.Runner) progress.Progress {
	s := r.Status()
	p := progress.Progress{
		ZooKeeper: r.ZooKeeper(), ClusterID: r.ClusterID(), Node: node, Active: s.Leads, State: s.State.String(),
		Log: progress.LogName(s.LogState), Reason: s.Reason, Error: s.Err, Action: s.Action,
		NodesRead: s.Read, Offset: s.Offset, Written: s.Written, Lag: s.Lag, ControllerEpoch: s.ControllerEpoch,
		AwaitedControllers: s.Controllers, AwaitedBrokers: s.Brokers, ZooKeeperMode: s.ZooKeeperMode, KRaftMode: s.KRaftMode, OnlyInLog: r.OnlyInLog(),
	}
	if !s.Since.IsZero() && s.Action != "" {
		p.SinceMs = s.Since.UnixMilli()
	}
	for _, b := range s.BrokerSync {
		update := progress.Told{Broker: b.Broker, Address: b.Address, Offset: b.AckedOffset, Lag: b.Lag}
		if b.Err != nil {
			update.Error = b.Err.Error()
		}
		p.Told = append(p.Told, update)
	}
	return p
}

func finalized(s *core.State) bool { return s.Image.ZkMigrationState() == int8(driver.PostMigration) }

// completedProgress returns the report for a finalized migration whose configs the operator has removed, which is the last step of the procedure.
func (c *controllerRole) completedProgress(s *core.State) progress.Progress {
	p := progress.Progress{ClusterID: c.meta.ClusterID, Node: c.meta.NodeID, Active: s.Active, State: driver.KRaft.String(),
		Log: progress.LogName(driver.PostMigration), Offset: s.End - 1, Written: kafka.NoOffset, OnlyInLog: []string{}}
	for b := range s.Image.Brokers() {
		p.KRaftMode = append(p.KRaftMode, b.ID)
	}
	return p
}

// maxAlterWait limits how long a client can wait for an AlterMigration response. An action that has started continues after the timeout.
const maxAlterWait = 10 * time.Minute

func alterMigration(ctx context.Context, r *run.Runner, req *protocol.AlterMigrationRequest) *errcode.Error {
	before := r.Status()
	if !before.Leads {
		return errcode.New(errcode.NotController, "this controller is not the active controller")
	}
	ctx, cancel := context.WithTimeout(ctx, min(max(0, time.Duration(req.TimeoutMillis)*time.Millisecond), maxAlterWait))
	defer cancel()
	var err error
	switch req.Action {
	case protocol.ResumeMigration:
		r.Resume()
	case protocol.StartMigration:
		err = r.Start(ctx)
	case protocol.FinalizeMigration:
		err = r.Finalize(ctx)
	case protocol.RollBackMigration:
		err = r.RollBack(ctx)
	default:
		return errcode.New(errcode.InvalidRequest, "unknown migration action %d", req.Action)
	}
	switch now := r.Status(); {
	case err == nil:
		return nil
	case !now.Leads || now.Epoch != before.Epoch:
		return errcode.New(errcode.NotController, "%v", err)
	case ctx.Err() != nil:
		return errcode.New(errcode.RequestTimedOut, "%v: the action continues in the background; check the migration status", err)
	}
	return errcode.New(errcode.PolicyViolation, "%v", err)
}
