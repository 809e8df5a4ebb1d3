package core

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
	"kvorum/quorum/controller"
)

// decider handles one API by making a decision on the pending image.
type decider struct {
	decide func(controller.Input, kmsg.Request) (controller.Decision, kmsg.Response)
	// decideWithCore replaces decide for an API whose decision needs the loop's soft state.
	decideWithCore func(*Core, controller.Input, Request) (controller.Decision, kmsg.Response)
	// visible is true for changes that a client expects to see immediately. The reply waits until the changes have propagated to the brokers (read your
	// writes).
	visible bool
	// preMigration is true for requests that are served before the ZooKeeper metadata has been copied (RUNS_IN_PREMIGRATION in QuorumController): reads,
	// and the requests that keep brokers and controllers registered.
	preMigration bool
	// after updates soft state once the decision has been applied. It is nil for most APIs.
	after func(c *Core, ev Request, resp kmsg.Response)
}

func (d decider) run(c *Core, in controller.Input, ev Request) (controller.Decision, kmsg.Response) {
	if d.decideWithCore != nil {
		return d.decideWithCore(c, in, ev)
	}
	return d.decide(in, ev.Body)
}

// bind adapts a decision function from package controller to a decider.
func bind[Q kmsg.Request, S kmsg.Response](decide func(controller.Input, Q) (controller.Decision, S)) decider {
	return decider{decide: func(in controller.Input, req kmsg.Request) (controller.Decision, kmsg.Response) {
		d, resp := decide(in, req.(Q))
		return d, resp
	}}
}

// read adapts a read-only handler to a decider.
func read[Q kmsg.Request, S kmsg.Response](respond func(controller.Input, Q) S) decider {
	return decider{preMigration: true, decide: func(in controller.Input, req kmsg.Request) (controller.Decision, kmsg.Response) {
		return controller.Decision{}, respond(in, req.(Q))
	}}
}

// bindVisible is like bind, for changes that are visible to clients.
func bindVisible[Q kmsg.Request, S kmsg.Response](decide func(controller.Input, Q) (controller.Decision, S)) decider {
	d := bind(decide)
	d.visible = true
	return d
}

// allowPreMigration returns d with preMigration set.
func allowPreMigration(d decider) decider {
	d.preMigration = true
	return d
}

// deciders maps API keys to the deciders that the loop uses.
var deciders = map[int16]decider{
	kmsg.CreateTopics.Int16():               bindVisible(controller.CreateTopics),
	kmsg.DeleteTopics.Int16():               bindVisible(controller.DeleteTopics),
	int16(protocol.KeyRestoreTopic):         bindVisible(controller.RestoreTopic),
	int16(protocol.KeyRestoreUser):          bindVisible(controller.RestoreUser),
	int16(protocol.KeyAlterBalancer):        {decideWithCore: (*Core).alterBalancer, visible: true},
	int16(protocol.KeyAlterGuardrails):      bindVisible(controller.AlterGuardrails),
	int16(protocol.KeyAlterRetentionHolds):  bindVisible(controller.AlterRetentionHolds),
	int16(protocol.KeyReportLosses):         bind(controller.ReportLosses),
	int16(protocol.KeyDescribeLosses):       read(controller.DescribeLosses),
	int16(protocol.KeyAlterLosses):          bind(controller.AlterLosses),
	int16(protocol.KeyAlterMirror):          bindVisible(controller.AlterMirror),
	int16(protocol.KeyReportMirror):         bindVisible(controller.ReportMirror),
	int16(protocol.KeyConfirmMetadata):      bind(controller.ConfirmMetadata),
	kmsg.CreatePartitions.Int16():           bindVisible(controller.CreatePartitions),
	kmsg.AlterConfigs.Int16():               bindVisible(controller.AlterConfigs),
	kmsg.IncrementalAlterConfigs.Int16():    bindVisible(controller.IncrementalAlterConfigs),
	kmsg.CreateACLs.Int16():                 bindVisible(controller.CreateAcls),
	kmsg.DeleteACLs.Int16():                 bindVisible(controller.DeleteAcls),
	kmsg.DescribeACLs.Int16():               read(controller.DescribeAcls),
	kmsg.AlterClientQuotas.Int16():          bindVisible(controller.AlterClientQuotas),
	kmsg.AlterUserSCRAMCredentials.Int16():  bindVisible(controller.AlterUserScramCredentials),
	kmsg.CreateDelegationToken.Int16():      bindVisible(controller.CreateDelegationToken),
	kmsg.RenewDelegationToken.Int16():       bindVisible(controller.RenewDelegationToken),
	kmsg.ExpireDelegationToken.Int16():      bindVisible(controller.ExpireDelegationToken),
	kmsg.ElectLeaders.Int16():               bindVisible(controller.ElectLeaders),
	kmsg.AlterPartitionAssignments.Int16():  bindVisible(controller.AlterPartitionReassignments),
	kmsg.ListPartitionReassignments.Int16(): read(controller.ListPartitionReassignments),
	kmsg.UpdateFeatures.Int16():             bindVisible(controller.UpdateFeatures),
	kmsg.UnregisterBroker.Int16():           allowPreMigration(bindVisible(controller.UnregisterBroker)),
	kmsg.UnregisterController.Int16():       bindVisible(controller.UnregisterController),
	kmsg.AlterPartition.Int16():             bind(controller.AlterPartition),
	kmsg.AssignReplicasToDirs.Int16():       bind(controller.AssignReplicasToDirs),
	kmsg.AllocateProducerIDs.Int16():        bind(controller.AllocateProducerIDs),
	kmsg.ControllerRegistration.Int16():     {preMigration: true, decide: bind(controller.RegisterController).decide, after: afterControllerRegistration},
	kmsg.BrokerRegistration.Int16():         {preMigration: true, decide: bind(controller.RegisterBroker).decide, after: afterRegistration},
	kmsg.BrokerHeartbeat.Int16():            {preMigration: true, decide: bind(controller.Heartbeat).decide, after: afterHeartbeat},
}

// APIs returns the keys of the requests that the loop decides.
func APIs() iter.Seq[int16] { return maps.Keys(deciders) }

// Decides reports whether key is one of APIs.
func Decides(key int16) bool {
	_, found := deciders[key]
	return found
}

// stepRequest decides a request and parks its reply until the state that the decision was based on is committed. Replies to read-only requests are
// parked too, because they may reflect pending state.
func (c *Core) stepRequest(ev Request) {
	if changesVoters(ev.Body) {
		c.stepVoterRequest(ev)
		return
	}
	if q, ok := ev.Body.(*kmsg.DescribeQuorumRequest); ok && c.role != active {
		c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Response: describeQuorumOnStandby(q)})
		return
	}
	if protocol.Key(ev.Body.Key()) == protocol.KeyReportFaults {
		c.stepFaultReport(ev)
		return
	}
	if c.role != active {
		c.rejectRequest(ev, errcode.New(errcode.NotController, "%s", errcode.NotController.Message()))
		return
	}
	if c.bytes > c.limits.pendingBytes || c.parked.len()+c.recoveries.requests() >= c.cfg.MaxParked {
		c.rejectRequest(ev, errcode.New(errcode.RequestTimedOut, "too many uncommitted metadata changes; retry later"))
		return
	}
	if c.now >= ev.DeadlineMs {
		c.rejectRequest(ev, errcode.New(errcode.RequestTimedOut, "the request timed out in the controller's queue"))
		return
	}
	if q, ok := ev.Body.(*kmsg.DescribeQuorumRequest); ok {
		c.parked.add(parkedReply{id: ev.ID, need: c.next, deadlineMs: ev.DeadlineMs, response: c.describeQuorum(q)})
		return
	}
	d, ok := deciders[ev.Body.Key()]
	if !ok {
		panic(fmt.Sprintf("core: API %s (%d) is bound to the loop, which has no decision for it", kmsg.NameForKey(ev.Body.Key()), ev.Body.Key()))
	}
	if !d.preMigration {
		if err := c.checkControlsMetadata(); err != nil {
			c.rejectRequest(ev, err)
			return
		}
	}
	c.decideRequest(ev, d)
}

// rejectRequest replies to a request with an error.
func (c *Core) rejectRequest(ev Request, err *errcode.Error) {
	c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: err})
}

// decideRequest applies the decision for an admitted request, or holds the request until brokers have provided the evidence that the decision needs.
func (c *Core) decideRequest(ev Request, d decider) {
	if c.repeatResponse(ev) {
		return
	}
	if ev.Denied != nil {
		c.rejectRequest(ev, ev.Denied)
		return
	}
	in := c.input(ev.Caller)
	ev.receivedMs = cmp.Or(ev.receivedMs, c.now)
	in.Image, in.Logs, in.ReceivedMs, in.StaticMinISRs = c.visible(), ev.logs, ev.receivedMs, ev.StaticMinISRs
	if keys := controller.ReportsNeeded(in, ev.Body); len(keys) > 0 && c.transaction == nil {
		ev.reportsDueMs = c.now + min(controller.ReportWaitMs, (ev.DeadlineMs-c.now)/2)
		c.recoveries.hold(ev, keys, c.now)
		return
	}
	charge := c.mutations.of(c.now, c.pending, ev.Caller, ev.Body)
	in.Mutate = charge.take
	decision, response := d.run(c, in, ev)
	if decision.Deferred != nil {
		// The request fails shortly before its deadline, so that the explanation arrives while the broker and the client are still waiting.
		if c.now+2*minRecoveryPauseMs >= ev.DeadlineMs {
			c.rejectRequest(ev, decision.Deferred)
		} else {
			c.recoveries.hold(ev, nil, c.now+minRecoveryPauseMs)
		}
		return
	}
	charge.setThrottle(response)
	if c.transaction != nil && len(decision.Records) > 0 {
		c.recordDeferredHeartbeat(ev)
		c.rejectRequest(ev, errcode.New(errcode.RequestTimedOut, "a ZooKeeper metadata copy or rollback is in progress; retry later"))
		return
	}
	if err := c.applyRequest(ev, decision, response, d.visible); err != nil {
		c.rejectRequest(ev, c.applyFailure(ev, err))
		return
	}
	if d.visible {
		c.balancer.ClientChanged(c.now, kmsg.Key(ev.Body.Key()), decision.Records)
	}
	c.out.Violations = append(c.out.Violations, decision.Violations...)
	if d.after != nil {
		d.after(c, ev, response)
	}
	c.parked.add(parkedReply{
		id: ev.ID, need: c.next, deadlineMs: ev.DeadlineMs, response: response,
		brokers: d.visible && len(decision.Records) > 0,
	})
}

// checkControlsMetadata returns NOT_CONTROLLER if ZooKeeper controls the metadata, which is before a migration has copied it and after a rollback.
func (c *Core) checkControlsMetadata() *errcode.Error {
	switch state := c.pending.ZkMigrationState(); {
	case state == image.ZkPreMigration:
		return errcode.New(errcode.NotController, "The controller is in pre-migration mode: changes are rejected until the ZooKeeper metadata has been copied")
	case state == image.ZkNone && c.cfg.Settings.ZooKeeperMigration:
		return errcode.New(errcode.NotController, "The migration was rolled back: the ZooKeeper-mode brokers have their own controller again")
	}
	return nil
}

// applyFailure returns the error for a request whose decision could not be applied, and logs the cause if the error does not explain it.
func (c *Core) applyFailure(ev Request, err error) *errcode.Error {
	code, message := errcode.From(err)
	text := code.Message()
	if message != nil {
		text = *message
	}
	if code == errcode.UnknownServerError {
		c.out.Notes = append(c.out.Notes, Note{Error: true, Text: kmsg.NameForKey(ev.Body.Key()) + " request failed", Attrs: []any{"error", err}})
	}
	return errcode.New(code, "%s", text)
}

const rejectedOldBroker = "rejected a broker that runs kvorum 0.9.0 or earlier; " + release.UpgradeAdvice

// afterControllerRegistration reports a controller of an unsupported release. A rejection would not keep it from voting, and would hide its release.
func afterControllerRegistration(c *Core, ev Request, r kmsg.Response) {
	req := ev.Body.(*kmsg.ControllerRegistrationRequest)
	supported := slices.ContainsFunc(req.Features, func(f kmsg.ControllerRegistrationRequestFeature) bool { return f.Name == image.FeatureProducerReset })
	if !supported && r.(*kmsg.ControllerRegistrationResponse).ErrorCode == 0 {
		c.out.Notes = append(c.out.Notes, Note{
			Error: true, Text: "a controller runs kvorum 0.9.0 or earlier; " + release.UpgradeAdvice, Attrs: []any{"controller", req.ControllerID},
		})
	}
}

// afterRegistration starts the broker's session, or logs the reason for a rejection that the response cannot explain.
func afterRegistration(c *Core, ev Request, r kmsg.Response) {
	req, resp := ev.Body.(*kmsg.BrokerRegistrationRequest), r.(*kmsg.BrokerRegistrationResponse)
	if _, decommissioned := protocol.Tagged(&resp.UnknownTags, owntag.Decommissioned); decommissioned {
		c.logRejectedBroker(kafka.BrokerID(req.BrokerID), ev.Caller,
			"rejected the registration of a decommissioned broker; stop the broker, or cancel its decommission")
	}
	if errcode.Code(resp.ErrorCode) == errcode.UnsupportedVersion {
		if controller.RegistersUnsupportedRelease(c.input(ev.Caller), req) {
			c.logRejectedBroker(kafka.BrokerID(req.BrokerID), ev.Caller, rejectedOldBroker)
		} else if f := controller.FeatureThatExcludes(c.input(ev.Caller), req); f != nil {
			c.logRejectedBroker(kafka.BrokerID(req.BrokerID), ev.Caller,
				"rejected the registration of a broker that does not support "+f.Feature+"; upgrade the broker", "in_use", f.InUse)
		}
	}
	if errcode.Code(resp.ErrorCode) == errcode.DuplicateBrokerRegistration {
		c.noteRival(req, ev.Caller.Host)
	}
	if resp.ErrorCode == 0 {
		c.recordContact(kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(resp.BrokerEpoch), ev.Connection)
		c.sessions.Registered(kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(resp.BrokerEpoch), c.now, c.cfg.Settings.SessionTimeoutMs)
	}
}

// afterHeartbeat extends the broker's session and records its metadata offset.
func afterHeartbeat(c *Core, ev Request, r kmsg.Response) {
	req, resp := ev.Body.(*kmsg.BrokerHeartbeatRequest), r.(*kmsg.BrokerHeartbeatResponse)
	if errcode.Code(resp.ErrorCode) == errcode.UnsupportedVersion {
		c.logRejectedBroker(kafka.BrokerID(req.BrokerID), ev.Caller, rejectedOldBroker)
	}
	if resp.ErrorCode != 0 {
		return
	}
	c.recordContact(kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch), ev.Connection)
	c.judgeRivals(kafka.BrokerID(req.BrokerID))
	c.sessions.Heartbeat(c.pending, controller.BrokerSession{
		ID: kafka.BrokerID(req.BrokerID), Epoch: kafka.BrokerEpoch(req.BrokerEpoch), LastContactMs: c.now,
		MetadataOffset: kafka.Offset(req.CurrentMetadataOffset), WantFence: req.WantFence, WantShutdown: req.WantShutdown, Suspect: protocol.SuspectLogsIn(req),
	})
}
