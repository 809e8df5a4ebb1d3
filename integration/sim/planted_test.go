//go:build planted

package sim

import (
	"slices"
	"testing"

	"kvorum/internal/planted"
	"kvorum/internal/testseeds"
)

// focus lists the faults that expose each bug. Other faults would only slow down the search.
var focus = map[planted.Bug][]FaultKind{
	planted.CommitUnderMinISR:           {KillBroker, PauseBroker, Isolate, StopBroker, KillEverything},
	planted.ForgetProposedISR:           {PauseBroker, SlowDown, Isolate, KillBroker},
	planted.ApplyISRFromResponse:        {ChangeMinISR, Isolate, PauseBroker, SlowDown, KillBroker},
	planted.ForgetJournal:               {KillEverything, KillBroker, SlowDown, Isolate, PauseBroker},
	planted.TruncateToHighWatermark:     {KillBroker, PauseBroker, StopBroker, ElectPreferred, KillEverything},
	planted.TruncateByLeaderOnly:        {KillBroker, PauseBroker, Isolate, ElectPreferred, SlowDown},
	planted.IgnoreBrokerEpochs:          {LoseProposed, LoseProposed, KillBroker},
	planted.AdmitFenced:                 {StopBroker, PauseBroker, Isolate, SlowDown},
	planted.IgnorePartitionEpoch:        {SlowDown, Isolate, PauseBroker, StopBroker},
	planted.IgnoreUncleanShutdown:       {LosePower, KillBroker, PauseBroker},
	planted.NeverClearELR:               {ChangeMinISR, KillEverything, KillBroker, PauseBroker, Isolate},
	planted.ResumeAfterPowerLoss:        {LosePower, KillBroker, PauseBroker},
	planted.ResumeLeaving:               {StopBroker, KillBroker, KillEverything},
	planted.ServeUnregistered:           {LosePower, KillBroker, KillEverything, Isolate},
	planted.AnyTermClaims:               {ElectController, KillController, PauseController},
	planted.StaleControllerCommits:      {ElectController, KillController, PauseController},
	planted.RespondBeforeCommit:         {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.AnyHighWatermark:            {StaleCoordinator, StaleCoordinator, ElectPreferred},
	planted.ReadUncommitted:             {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.ShowInherited:               {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.UnprovenCoordinator:         {RestartIsolated, RestartIsolated, ElectController},
	planted.KeepRolledBack:              {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.ForgetTombstones:            {KillBroker, StopBroker, ElectPreferred},
	planted.ForgetGenerations:           {KillBroker, StopBroker, ElectPreferred},
	planted.AnyGenerationCommits:        {SlowDown, PauseBroker, Isolate, KillBroker},
	planted.ProofFromSilence:            {LosePower, FakeDeath, CutOneWay, KillBroker},
	planted.AllowMassFencing:            {FakeDeath, FakeDeath, KillBroker, ElectController},
	planted.TrustIndex:                  {LoseUnfetched, LoseUnfetched, KillBroker},
	planted.OneRefusal:                  {KillBroker, FakeDeath, LosePower},
	planted.ForgetDeferredElections:     {LoseAllPower, KillEverything, ElectController, KillController, PauseController},
	planted.AcceptUncommittedMetadata:   {KillControllers, KillBroker, SlowDown},
	planted.AcceptCorruptMetadata:       {KillControllers, KillBroker, SlowDown},
	planted.ServeOtherCluster:           {KillControllers, KillBroker, SlowDown},
	planted.ServeDivergedPeer:           {KillControllers, KillBroker, SlowDown},
	planted.MarkerWithoutEpoch:          {KillBroker, PauseBroker, SlowDown},
	planted.DelayedEndTxn:               {KillBroker, PauseBroker, SlowDown},
	planted.AnyCoordinatorEpoch:         {ElectPreferred, LosePower, SlowDown, SlowDown},
	planted.ShowOpenTransactions:        {KillBroker, PauseBroker, SlowDown},
	planted.ForgetNextOfProducer:        {KillBroker, PauseBroker, Isolate, ElectPreferred},
	planted.ForgetAborted:               {KillBroker, LosePower, StopBroker},
	planted.LoseAborted:                 {LosePower, LosePower, KillBroker, StopBroker},
	planted.PrematureUncleanElection:    {LoseAllPower, FakeDeath, KillEverything, KillBroker},
	planted.ReplaceWithOtherDirectories: {SecondProcess, SecondProcess, KillBroker},
	planted.ReplaceBeforeDisconnect:     {SecondProcess, SecondProcess, KillBroker},
	planted.ObsoleteEpoch:               {KillBroker, StopBroker, ElectPreferred},
	planted.ForgetFailure:               {FailDisk, FailDisk, KillBroker, PauseBroker},
	planted.RegistrationFirst:           {KillBroker, PauseBroker, KillController, ElectController},
	planted.CreateUnconfirmed:           {HideLog, KillBroker, SlowDown},
	planted.ActBeforeSync:               {KillEverything, KillBroker, Isolate, SlowDown},
	planted.ForgetLeaderless:            {KillEverything, KillBroker, SlowDown, PauseBroker},
	planted.ForgetGroups:                {KillBroker, PauseBroker, ElectPreferred},
	planted.ForgetDecisions:             {KillBroker, PauseBroker, ElectPreferred},
	planted.RejectRepeatedMarkers:       {KillBroker, PauseBroker, SlowDown},
	planted.MarkBeforeCommit:            {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.BumpEpochTwice:              {KillBroker, PauseBroker},
	planted.CheckProducerFirst:          {KillBroker, PauseBroker},
	planted.ConfuseLateCommit:           {KillBroker, PauseBroker, SlowDown},
	planted.AbortWithoutFencing:         {KillBroker, PauseBroker, SlowDown},
	planted.VerifyNothing:               {KillBroker, PauseBroker, SlowDown},
	planted.KeepGuards:                  {KillBroker, PauseBroker, SlowDown},
	planted.RejectWhileEnding:           {KillBroker, PauseBroker, SlowDown},
	planted.UnknownWhileLoading:         {KillBroker, PauseBroker, ElectPreferred},
	planted.PromoteBeforeRecord:         {KillDuringQuorumChange, KillController},
	planted.PromoteBehind:               {KillDuringQuorumChange, KillController, PauseController, Isolate},
	planted.RemoveWithoutMajority:       {KillDuringQuorumChange, KillController, PauseController, Isolate},
	planted.LeadAfterRemoval:            {KillDuringQuorumChange, KillController},
	planted.LatePromotion:               {KillDuringQuorumChange, KillController, PauseController, Isolate},
	planted.ForgetChange:                {KillDuringQuorumChange, KillController, Isolate},
	planted.AssignUnrevoked:             {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.AssignUnrevokedTasks:        {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.AnyShareLeader:              {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.AnyShareState:               {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.LateShareStarts:             {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.SnapshotOnlyUpdate:          {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.PruneToLatest:               {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.ElectLastLeader:             {FullStop, BackUpDisk},
	planted.TrustLostLog:                {FullStop},
	planted.DeleteTruncated:             {FullStop, Isolate},
	planted.SnapshotLastBatch:           {FullStop, StopBroker},
	planted.LeakRejectedProducer:        {KillBroker, PauseBroker, SlowDown},
	planted.KeepLocks:                   {KillBroker, PauseBroker, ElectPreferred, SlowDown},
}

// failoverFocus lists the long faults that expose each bug in fast failover.
var failoverFocus = map[planted.Bug][]FaultKind{
	planted.AccuseWithoutProbing:    {PauseBroker},
	planted.FenceOnAccusation:       {AccuseFalsely},
	planted.FenceWithoutWitness:     {CutOneWay},
	planted.IgnoreISRFloor:          {AccuseFalsely, StallDisk, CutBrokerLink},
	planted.AcknowledgeWithoutLease: {Isolate},
	planted.RenewLeaseWhileBehind:   {StallDisk},
}

// proofs lists the bugs that appear only if fencing on proof of death is enabled.
var proofs = []planted.Bug{planted.ProofFromSilence, planted.OneRefusal, planted.ForgetDeferredElections, planted.AllowMassFencing,
	planted.PrematureUncleanElection, planted.ReplaceWithOtherDirectories, planted.ReplaceBeforeDisconnect}

// groupBugs lists the bugs that need a plan with group coordinators.
var groupBugs = []planted.Bug{planted.RespondBeforeCommit, planted.AnyHighWatermark, planted.ReadUncommitted, planted.ShowInherited,
	planted.UnprovenCoordinator, planted.KeepRolledBack, planted.ForgetTombstones,
	planted.ForgetGenerations, planted.AnyGenerationCommits, planted.ObsoleteEpoch, planted.ForgetGroups, planted.AssignUnrevoked, planted.AssignUnrevokedTasks,
	planted.LeakRejectedProducer}

// transactionBugs lists the bugs that need a plan with transactions.
var transactionBugs = []planted.Bug{planted.MarkerWithoutEpoch, planted.DelayedEndTxn, planted.AnyCoordinatorEpoch,
	planted.ShowOpenTransactions, planted.ForgetAborted, planted.LoseAborted, planted.ForgetNextOfProducer,
	planted.ForgetLeaderless, planted.ForgetGroups, planted.ForgetDecisions, planted.RejectRepeatedMarkers, planted.MarkBeforeCommit,
	planted.BumpEpochTwice, planted.CheckProducerFirst, planted.ConfuseLateCommit, planted.AbortWithoutFencing, planted.VerifyNothing, planted.KeepGuards,
	planted.RejectWhileEnding, planted.UnknownWhileLoading, planted.LeakRejectedProducer}

// shareBugs lists the bugs that need a plan with a share group.
var shareBugs = []planted.Bug{planted.AnyShareLeader, planted.AnyShareState, planted.LateShareStarts, planted.SnapshotOnlyUpdate,
	planted.PruneToLatest, planted.KeepLocks}

// rare maps each bug that few seeds find to a seed that does. The search starts at that seed, which saves several
// minutes. An outdated entry only makes the search longer.
var rare = map[planted.Bug]uint64{
	planted.ForgetNextOfProducer: 240, planted.ForgetLeaderless: 141, planted.ForgetDeferredElections: 59, planted.IgnorePartitionEpoch: 155,
	planted.UnprovenCoordinator: 38, planted.AnyCoordinatorEpoch: 554, planted.LoseAborted: 62, planted.KeepGuards: 83,
	planted.LatePromotion: 135, planted.PromoteBehind: 47, planted.TruncateByLeaderOnly: 22, planted.IgnoreLeaderEpoch: 23,
}

// TestPlantedBugs enables each planted bug in turn. The simulator must detect it within KVORUM_SEEDS seeds (1,000 by default), starting at
// KVORUM_SEED.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Range(t, 1000)
	for bug := planted.None + 1; bug < planted.Bugs; bug++ {
		if slices.Contains(slices.Concat(planted.RecoveryBugs, planted.ShareBugs, planted.HangBugs), bug) {
			continue // the simulator does not exercise these; the models in other packages detect them
		}
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			plan := NewPlan
			if some := failoverFocus[bug]; some != nil {
				plan = func(seed uint64) Plan {
					p := NewPlanOf(seed, ElectPreferred)
					p.addFastFailover(seed, some...)
					return p
				}
			}
			if some := focus[bug]; some != nil {
				plan = func(seed uint64) Plan {
					p := NewPlanOf(seed, some...)
					if slices.Contains(some, FullStop) {
						return fullStopPlan(seed, p)
					}
					p.Deaths = slices.Contains(proofs, bug) || bug == planted.UnprovenCoordinator
					p.Flush = slices.Contains(some, LoseAllPower)
					p.Unbalanced, p.KafkaElections = p.Flush, bug == planted.PrematureUncleanElection
					p.Groups = slices.Contains(groupBugs, bug)
					p.Subscribers = bug == planted.AssignUnrevoked || bug == planted.AssignUnrevokedTasks
					if bug == planted.RegistrationFirst {
						p.BatchRecords = 2
					}
					p.Transactions = slices.Contains(transactionBugs, bug)
					p.Shares = slices.Contains(shareBugs, bug)
					p.Quorums = slices.Contains(planted.ReconfigBugs, bug)
					return p
				}
			}
			if r := runSeeds(first+rare[bug], n, plan, func(r Result) bool { return r.Violated != "" }); r != nil {
				t.Logf("found by seed %d as %s: %.200s", r.Seed, r.Violated, r.Problem)
				return
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
