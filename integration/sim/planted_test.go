//go:build planted

package sim

import (
	"cmp"
	"slices"
	"testing"

	"kvorum/integration/sim/internal/fault"
	"kvorum/internal/planted"
	"kvorum/internal/testkit/testseeds"
)

// focus lists the faults that expose each bug. Other faults would only slow down the search.
var focus = map[planted.Bug][]fault.Kind{
	planted.CommitUnderMinISR:           {fault.KillBroker, fault.PauseBroker, fault.Isolate, fault.StopBroker, fault.KillEverything},
	planted.ForgetProposedISR:           {fault.PauseBroker, fault.SlowDown, fault.Isolate, fault.KillBroker},
	planted.ApplyISRFromResponse:        {fault.ChangeMinISR, fault.Isolate, fault.PauseBroker, fault.SlowDown, fault.KillBroker},
	planted.ForgetJournal:               {fault.KillEverything, fault.KillBroker, fault.SlowDown, fault.Isolate, fault.PauseBroker},
	planted.TruncateToHighWatermark:     {fault.KillBroker, fault.PauseBroker, fault.StopBroker, fault.ElectPreferred, fault.KillEverything},
	planted.TruncateByLeaderOnly:        {fault.KillBroker, fault.PauseBroker, fault.Isolate, fault.ElectPreferred, fault.SlowDown},
	planted.IgnoreBrokerEpochs:          {fault.LoseProposed, fault.LoseProposed, fault.KillBroker},
	planted.AdmitFenced:                 {fault.StopBroker, fault.PauseBroker, fault.Isolate, fault.SlowDown},
	planted.IgnorePartitionEpoch:        {fault.SlowDown, fault.Isolate, fault.PauseBroker, fault.StopBroker},
	planted.IgnoreUncleanShutdown:       {fault.LosePower, fault.KillBroker, fault.PauseBroker},
	planted.NeverClearELR:               {fault.ChangeMinISR, fault.KillEverything, fault.KillBroker, fault.PauseBroker, fault.Isolate},
	planted.ResumeAfterPowerLoss:        {fault.LosePower, fault.KillBroker, fault.PauseBroker},
	planted.ResumeLeaving:               {fault.StopBroker, fault.KillBroker, fault.KillEverything},
	planted.ServeUnregistered:           {fault.LosePower, fault.KillBroker, fault.KillEverything, fault.Isolate},
	planted.AnyTermClaims:               {fault.ElectController, fault.KillController, fault.PauseController},
	planted.StaleControllerCommits:      {fault.ElectController, fault.KillController, fault.PauseController},
	planted.RespondBeforeCommit:         {fault.PauseBroker, fault.Isolate, fault.KillBroker, fault.SlowDown},
	planted.AnyHighWatermark:            {fault.StaleCoordinator, fault.StaleCoordinator, fault.ElectPreferred},
	planted.ReadUncommitted:             {fault.PauseBroker, fault.Isolate, fault.KillBroker, fault.SlowDown},
	planted.ShowInherited:               {fault.PauseBroker, fault.Isolate, fault.KillBroker, fault.SlowDown},
	planted.UnprovenCoordinator:         {fault.RestartIsolated, fault.RestartIsolated, fault.ElectController},
	planted.KeepRolledBack:              {fault.PauseBroker, fault.Isolate, fault.KillBroker, fault.SlowDown},
	planted.ForgetTombstones:            {fault.KillBroker, fault.StopBroker, fault.ElectPreferred},
	planted.ForgetGenerations:           {fault.KillBroker, fault.StopBroker, fault.ElectPreferred},
	planted.AnyGenerationCommits:        {fault.SlowDown, fault.PauseBroker, fault.Isolate, fault.KillBroker},
	planted.ProofFromSilence:            {fault.LosePower, fault.FakeDeath, fault.CutOneWay, fault.KillBroker},
	planted.AllowMassFencing:            {fault.FakeDeath, fault.FakeDeath, fault.KillBroker, fault.ElectController},
	planted.TrustIndex:                  {fault.LoseUnfetched, fault.LoseUnfetched, fault.KillBroker},
	planted.OneRefusal:                  {fault.KillBroker, fault.FakeDeath, fault.LosePower},
	planted.ForgetDeferredElections:     {fault.LoseAllPower, fault.KillEverything, fault.ElectController, fault.KillController, fault.PauseController},
	planted.AcceptUncommittedMetadata:   {fault.KillControllers, fault.KillBroker, fault.SlowDown},
	planted.AcceptCorruptMetadata:       {fault.KillControllers, fault.KillBroker, fault.SlowDown},
	planted.ServeOtherCluster:           {fault.KillControllers, fault.KillBroker, fault.SlowDown},
	planted.ServeDivergedPeer:           {fault.KillControllers, fault.KillBroker, fault.SlowDown},
	planted.MarkerWithoutEpoch:          {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.DelayedEndTxn:               {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.SkipMarkerConfirmation:      {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.AnyCoordinatorEpoch:         {fault.ElectPreferred, fault.LosePower, fault.SlowDown, fault.SlowDown},
	planted.ShowOpenTransactions:        {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.ForgetNextOfProducer:        {fault.KillBroker, fault.PauseBroker, fault.Isolate, fault.ElectPreferred},
	planted.ForgetAborted:               {fault.KillBroker, fault.LosePower, fault.StopBroker},
	planted.PrematureUncleanElection:    {fault.LoseAllPower, fault.FakeDeath, fault.KillEverything, fault.KillBroker},
	planted.ReplaceWithOtherDirectories: {fault.SecondProcess, fault.SecondProcess, fault.KillBroker},
	planted.ReplaceBeforeDisconnect:     {fault.SecondProcess, fault.SecondProcess, fault.KillBroker},
	planted.ObsoleteEpoch:               {fault.KillBroker, fault.StopBroker, fault.ElectPreferred},
	planted.ForgetFailure:               {fault.FailDisk, fault.FailDisk, fault.KillBroker, fault.PauseBroker},
	planted.RegistrationFirst:           {fault.KillBroker, fault.PauseBroker, fault.KillController, fault.ElectController},
	planted.CreateUnconfirmed:           {fault.HideLog, fault.KillBroker, fault.SlowDown},
	planted.ActBeforeSync:               {fault.KillEverything, fault.KillBroker, fault.Isolate, fault.SlowDown},
	planted.ForgetLeaderless:            {fault.KillEverything, fault.KillBroker, fault.SlowDown, fault.PauseBroker},
	planted.ForgetGroups:                {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred},
	planted.ForgetDecisions:             {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred},
	planted.RejectRepeatedMarkers:       {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.MarkBeforeCommit:            {fault.PauseBroker, fault.Isolate, fault.KillBroker, fault.SlowDown},
	planted.BumpEpochTwice:              {fault.KillBroker, fault.PauseBroker},
	planted.CheckProducerFirst:          {fault.KillBroker, fault.PauseBroker},
	planted.ConfuseLateCommit:           {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.AbortWithoutFencing:         {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.VerifyNothing:               {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.KeepGuards:                  {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.RejectWhileEnding:           {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.UnknownWhileLoading:         {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred},
	planted.PromoteBeforeRecord:         {fault.KillDuringQuorumChange, fault.KillController},
	planted.PromoteBehind:               {fault.KillDuringQuorumChange, fault.KillController, fault.PauseController, fault.Isolate},
	planted.RemoveWithoutMajority:       {fault.KillDuringQuorumChange, fault.KillController, fault.PauseController, fault.Isolate},
	planted.LeadAfterRemoval:            {fault.KillDuringQuorumChange, fault.KillController},
	planted.LatePromotion:               {fault.KillDuringQuorumChange, fault.KillController, fault.PauseController, fault.Isolate},
	planted.ForgetChange:                {fault.KillDuringQuorumChange, fault.KillController, fault.Isolate},
	planted.AssignUnrevoked:             {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.AssignUnrevokedTasks:        {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.AnyShareLeader:              {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.AnyShareState:               {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.LateShareStarts:             {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.SnapshotOnlyUpdate:          {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.PruneToLatest:               {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
	planted.ElectLastLeader:             {fault.FullStop, fault.BackUpDisk},
	planted.TrustLostLog:                {fault.FullStop},
	planted.DeleteTruncated:             {fault.FullStop, fault.Isolate},
	planted.SnapshotLastBatch:           {fault.FullStop, fault.StopBroker},
	planted.LeakRejectedProducer:        {fault.KillBroker, fault.PauseBroker, fault.SlowDown},
	planted.WALSkipSync:                 {fault.LoseAllPower, fault.KillBroker},
	planted.WALSkipCheckpointFlush:      {fault.LoseAllPower, fault.KillBroker},
	planted.WALCommitBeforeFlush:        {fault.LoseAllPower, fault.KillBroker},
	planted.WALSkipRelease:              {fault.LoseAllPower, fault.KillBroker, fault.Isolate, fault.ElectPreferred},
	planted.KeepLocks:                   {fault.KillBroker, fault.PauseBroker, fault.ElectPreferred, fault.SlowDown},
}

// failoverFocus lists the long faults that expose each bug in fast failover.
var failoverFocus = map[planted.Bug][]fault.Kind{
	planted.AccuseWithoutProbing:    {fault.PauseBroker},
	planted.FenceOnAccusation:       {fault.AccuseFalsely},
	planted.FenceWithoutWitness:     {fault.CutOneWay},
	planted.IgnoreISRFloor:          {fault.AccuseFalsely, fault.StallDisk, fault.CutBrokerLink},
	planted.AcknowledgeWithoutLease: {fault.Isolate},
	planted.RenewLeaseWhileBehind:   {fault.StallDisk},
}

// balancerBugs holds, for each bug in the balancer, the invariant that must detect it and the plan that exposes it.
var balancerBugs = map[planted.Bug]struct {
	invariant string
	plan      func(seed uint64) fault.Plan
}{
	planted.OscillateBalance:      {"NoOscillation", fault.NewBalancerPlan},
	planted.DropLastInSyncReplica: {"LastInSyncReplicaStays", drainLastInSyncReplica},
	planted.LeakThrottles:         {"NoLeakedThrottles", fault.NewBalancerPlan},
}

// deletionBugs holds, for each bug in the removal of records, the invariant that must detect it and the faults that expose it.
var deletionBugs = map[planted.Bug]struct {
	invariant string
	kinds     []fault.Kind
}{
	planted.DeleteUnconfirmed:   {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.OutdateConfig}},
	planted.TrustOwnClock:       {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.SkewClock, fault.ChangeRetention}},
	planted.AdoptUnprovenStart:  {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.DamageStart}},
	planted.IgnoreProofEpoch:    {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.DeleteRecords}}, // in the seeds that fork
	planted.ForgetDeleteRecords: {"RequestedDeletionsStay", []fault.Kind{fault.DeleteRecords}},
	planted.IgnorePurge:         {"DeletedKeysStayDeleted", []fault.Kind{fault.StayAway}},

	planted.DeleteOutdatedSelection:   {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.OutdateConfig, fault.ChangeRetention}},
	planted.ProveUnconfirmedDeletion:  {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.RunOutOfSpace}},
	planted.AcceptShorterDefaults:     {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.ShortenDefaults}},
	planted.ForgetMissingPrefix:       {"Liveness", []fault.Kind{fault.DamageStart}},
	planted.DropUnprovenPrefix:        {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.StayAway, fault.ShortenDefaults}},
	planted.ExpireWhileHeld:           {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.HoldRetention}},
	planted.CompactWhileHeld:          {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.HoldRetention}},
	planted.DeleteReassignedUnchecked: {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.ShortenDefaults, fault.MoveReplica, fault.MoveReplica}},
	planted.RemoveStrayWithPrefix:     {"OnlyCoveredRecordsAreRemoved", []fault.Kind{fault.ShortenDefaults, fault.MoveReplica, fault.MoveReplica}},
}

// tieringFocus holds the settings and the faults for each bug in tiered storage that needs a particular combination of them.
var tieringFocus = map[planted.Bug]struct {
	settings fault.Tiering
	kinds    []fault.Kind
}{
	planted.DeleteUnreplacedCopy:       {fault.Tiering{LateRecords: true, StallEvery: 40}, []fault.Kind{fault.MoveLeader}},
	planted.DeleteRunningUpload:        {fault.Tiering{StallEvery: 40}, []fault.Kind{fault.MoveLeader, fault.DeleteRecords}},
	planted.DeleteEarlierEpochs:        {fault.Tiering{Unclean: true}, []fault.Kind{fault.LoseDisk, fault.KillBroker}},
	planted.BootstrapFromOtherHistory:  {fault.Tiering{Unclean: true}, []fault.Kind{fault.StrandLeader, fault.LoseDisk}},
	planted.DeleteBelowUnprovenStart:   {kinds: []fault.Kind{fault.DamageStart}},
	planted.SkipOtherReplicasPrefix:    {kinds: []fault.Kind{fault.ToggleTiering, fault.MoveLeader}},
	planted.DiscardUnannounced:         {kinds: []fault.Kind{fault.ToggleTiering, fault.MoveLeader}},
	planted.DiscardBeforeFollowersCopy: {kinds: []fault.Kind{fault.ToggleTiering, fault.MoveLeader}},
	planted.ExpireOnIncompleteCatalog:  {kinds: []fault.Kind{fault.KillBroker, fault.DelayCatalog, fault.MoveLeader}},
	planted.TrustDefectiveCopy:         {kinds: []fault.Kind{fault.LoseObject}},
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
var transactionBugs = []planted.Bug{planted.MarkerWithoutEpoch, planted.DelayedEndTxn, planted.SkipMarkerConfirmation, planted.AnyCoordinatorEpoch,
	planted.ShowOpenTransactions, planted.ForgetAborted, planted.ForgetNextOfProducer,
	planted.ForgetLeaderless, planted.ForgetGroups, planted.ForgetDecisions, planted.RejectRepeatedMarkers, planted.MarkBeforeCommit,
	planted.BumpEpochTwice, planted.CheckProducerFirst, planted.ConfuseLateCommit, planted.AbortWithoutFencing, planted.VerifyNothing, planted.KeepGuards,
	planted.RejectWhileEnding, planted.UnknownWhileLoading, planted.LeakRejectedProducer}

// shareBugs lists the bugs that need a plan with a share group.
var shareBugs = []planted.Bug{planted.AnyShareLeader, planted.AnyShareState, planted.LateShareStarts, planted.SnapshotOnlyUpdate,
	planted.PruneToLatest, planted.KeepLocks}

// rare maps each bug that few seeds find to a seed that does. The search starts at that seed, which saves several
// minutes. An outdated entry only makes the search longer.
var rare = map[planted.Bug]uint64{
	planted.ForgetNextOfProducer: 462, planted.ForgetLeaderless: 377, planted.ForgetDeferredElections: 59, planted.IgnorePartitionEpoch: 155,
	planted.UnprovenCoordinator: 38, planted.KeepGuards: 503, planted.VerifyNothing: 93,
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
			invariant := cmp.Or(balancerBugs[bug].invariant, deletionBugs[bug].invariant)
			plan := func(seed uint64) fault.Plan { return exposingPlan(bug, seed) }
			r := runSeeds(first+rare[bug], n, plan, func(r Result) bool { return r.Violated != "" && (invariant == "" || r.Violated == invariant) })
			if r == nil {
				t.Fatalf("not detected in %d seeds", n)
			}
			t.Logf("found by seed %d as %s: %.200s", r.Seed, r.Violated, r.Problem)
			if p := plan(r.Seed); !runsCluster(p) { // A second run of each cluster would take too long.
				planted.Set(planted.None)
				if r := Run(r.Seed, p); r.Violated != "" {
					t.Errorf("the seed also fails without the bug: %s: %s", r.Violated, r.Problem)
				}
			}
		})
	}
}

// exposingPlan returns a plan that is likely to expose a bug.
func exposingPlan(bug planted.Bug, seed uint64) fault.Plan {
	switch {
	case tieringFocus[bug].kinds != nil:
		return tieringFocus[bug].settings.Plan(seed, tieringFocus[bug].kinds...)
	case slices.Contains(planted.TieredBugs, bug):
		return fault.NewTieringPlan(seed)
	case slices.Contains(planted.MirrorBugs, bug):
		return fault.NewMirroringPlan(seed)
	case balancerBugs[bug].plan != nil:
		return balancerBugs[bug].plan(seed)
	case deletionBugs[bug].kinds != nil:
		p := fault.NewPlanOf(seed, fault.ElectPreferred)
		p.AddDeletion(seed, deletionBugs[bug].kinds...)
		return p
	case focus[bug] != nil:
		return focusedPlan(bug, seed)
	case failoverFocus[bug] != nil:
		p := fault.NewPlanOf(seed, fault.ElectPreferred)
		p.AddFastFailover(seed, failoverFocus[bug]...)
		return p
	}
	return fault.NewPlan(seed)
}

// focusedPlan returns a plan with the faults that focus lists for a bug, and with the settings and workloads that the bug needs.
func focusedPlan(bug planted.Bug, seed uint64) fault.Plan {
	some := focus[bug]
	p := fault.NewPlanOf(seed, some...)
	if slices.Contains(some, fault.FullStop) {
		return fault.WithFullStops(seed, p)
	}
	p.Deaths = slices.Contains(proofs, bug) || bug == planted.UnprovenCoordinator
	p.Flush = slices.Contains(some, fault.LoseAllPower)
	p.Unbalanced, p.KafkaElections = p.Flush, bug == planted.PrematureUncleanElection
	p.WAL = slices.Contains(planted.WALBugs, bug)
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
