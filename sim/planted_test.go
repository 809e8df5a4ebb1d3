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
	planted.CommitUnderMinISR:      {KillBroker, PauseBroker, Isolate, StopBroker, KillEverything},
	planted.ForgetProposedISR:      {PauseBroker, SlowDown, Isolate, KillBroker},
	planted.CommitByAnswer:         {ChangeMinISR, Isolate, PauseBroker, SlowDown, KillBroker},
	planted.ForgetJournal:          {KillEverything, KillBroker, SlowDown, Isolate, PauseBroker},
	planted.CutToHighWatermark:     {KillBroker, PauseBroker, StopBroker, ElectPreferred, KillEverything},
	planted.CutByLeaderOnly:        {KillBroker, PauseBroker, Isolate, ElectPreferred, SlowDown},
	planted.IgnoreBrokerEpochs:     {LoseProposed, LoseProposed, KillBroker},
	planted.AdmitFenced:            {StopBroker, PauseBroker, Isolate, SlowDown},
	planted.IgnorePartitionEpoch:   {SlowDown, Isolate, PauseBroker, StopBroker},
	planted.UncleanStays:           {LosePower, KillBroker, PauseBroker},
	planted.EligibleForEver:        {ChangeMinISR, KillEverything, KillBroker, PauseBroker, Isolate},
	planted.ResumeAfterPowerLoss:   {LosePower, KillBroker, PauseBroker},
	planted.ResumeLeaving:          {StopBroker, KillBroker, KillEverything},
	planted.ServeUnregistered:      {LosePower, KillBroker, KillEverything, Isolate},
	planted.AnyTermClaims:          {ElectController, KillController, PauseController},
	planted.StaleControllerCommits: {ElectController, KillController, PauseController},
	planted.AnswerUncommitted:      {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.AnyHighWatermark:       {SucceedCoordinator, SucceedCoordinator, ElectPreferred},
	planted.ReadUncommitted:        {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.ShowInherited:          {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.UnprovenCoordinator:    {ReturnAlone, ReturnAlone, ElectController},
	planted.KeepRolledBack:         {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.ForgetTombstones:       {KillBroker, StopBroker, ElectPreferred},
	planted.ForgetGenerations:      {KillBroker, StopBroker, ElectPreferred},
	planted.AnyGenerationCommits:   {SlowDown, PauseBroker, Isolate, KillBroker},
	planted.ProofFromSilence:       {LosePower, Slander, CutOneWay, KillBroker},
	planted.NeverSuspectItself:     {Slander, Slander, KillBroker, ElectController},
	planted.TrustIndex:             {LoseUnfetched, LoseUnfetched, KillBroker},
	planted.OneRefusal:             {KillBroker, Slander, LosePower},
	planted.ForgetHeldBack:         {LoseAllPower, KillEverything, ElectController, KillController, PauseController},
	planted.TakeUncommitted:        {KillControllers, KillBroker, SlowDown},
	planted.TakeDamaged:            {KillControllers, KillBroker, SlowDown},
	planted.GiveToStrangers:        {KillControllers, KillBroker, SlowDown},
	planted.GiveAnotherHistory:     {KillControllers, KillBroker, SlowDown},
	planted.MarkerWithoutEpoch:     {KillBroker, PauseBroker, SlowDown},
	planted.DelayedEndTxn:          {KillBroker, PauseBroker, SlowDown},
	planted.AnyCoordinatorEpoch:    {ElectPreferred, LosePower, SlowDown, SlowDown},
	planted.ShowOpenTransactions:   {KillBroker, PauseBroker, SlowDown},
	planted.ForgetNextOfProducer:   {KillBroker, PauseBroker, Isolate, ElectPreferred},
	planted.ForgetAborted:          {KillBroker, LosePower, StopBroker},
	planted.LoseAborted:            {LosePower, LosePower, KillBroker, StopBroker},
	planted.UncleanAtOnce:          {LoseAllPower, Slander, KillEverything, KillBroker},
	planted.StrangerReplaces:       {SecondProcess, SecondProcess, KillBroker},
	planted.ReplaceBeforeHangUp:    {SecondProcess, SecondProcess, KillBroker},
	planted.ObsoleteEpoch:          {KillBroker, StopBroker, ElectPreferred},
	planted.ForgetFailure:          {FailDisk, FailDisk, KillBroker, PauseBroker},
	planted.RegistrationFirst:      {KillBroker, PauseBroker, KillController, ElectController},
	planted.MakeUnconfirmed:        {HideLog, KillBroker, SlowDown},
	planted.ActBeforeSync:          {KillEverything, KillBroker, Isolate, SlowDown},
	planted.ForgetLeaderless:       {KillEverything, KillBroker, SlowDown, PauseBroker},
	planted.ForgetGroups:           {KillBroker, PauseBroker, ElectPreferred},
	planted.ForgetDecisions:        {KillBroker, PauseBroker, ElectPreferred},
	planted.RefuseRepeatedMarkers:  {KillBroker, PauseBroker, SlowDown},
	planted.MarkBeforeCommit:       {PauseBroker, Isolate, KillBroker, SlowDown},
	planted.TwoEpochsAtOnce:        {KillBroker, PauseBroker},
	planted.LookAtProducerFirst:    {KillBroker, PauseBroker},
	planted.ConfuseLateCommit:      {KillBroker, PauseBroker, SlowDown},
	planted.FenceNobody:            {KillBroker, PauseBroker, SlowDown},
	planted.VerifyNothing:          {KillBroker, PauseBroker, SlowDown},
	planted.KeepGuards:             {KillBroker, PauseBroker, SlowDown},
	planted.RefuseAtOnce:           {KillBroker, PauseBroker, SlowDown},
	planted.UnknownWhileLoading:    {KillBroker, PauseBroker, ElectPreferred},
	planted.PromoteBeforeRecord:    {KillAround, KillController},
	planted.PromoteBehind:          {KillAround, KillController, PauseController, Isolate},
	planted.RemoveWithoutMajority:  {KillAround, KillController, PauseController, Isolate},
	planted.KeepTheLead:            {KillAround, KillController},
	planted.LatePromotion:          {KillAround, KillController, PauseController, Isolate},
	planted.ForgetChange:           {KillAround, KillController, Isolate},
	planted.GiveTaken:              {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.GiveTakenTasks:         {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.AnyShareLeader:         {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.AnyShareState:          {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.LateShareStarts:        {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.SnapshotOfNews:         {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.PruneToNewest:          {KillBroker, PauseBroker, ElectPreferred, SlowDown},
	planted.ElectLastLeader:        {FullStop, BackUpDisk},
	planted.TrustLostLog:           {FullStop},
	planted.DeleteTruncated:        {FullStop, Isolate},
	planted.SnapshotLastBatch:      {FullStop, StopBroker},
	planted.LeakRejectedProducer:   {KillBroker, PauseBroker, SlowDown},
	planted.KeepLocks:              {KillBroker, PauseBroker, ElectPreferred, SlowDown},
}

// proofs lists the bugs that appear only if fencing on proof of death is enabled.
var proofs = []planted.Bug{planted.ProofFromSilence, planted.OneRefusal, planted.ForgetHeldBack, planted.NeverSuspectItself,
	planted.UncleanAtOnce, planted.StrangerReplaces, planted.ReplaceBeforeHangUp}

// groupBugs lists the bugs that need a plan with group coordinators.
var groupBugs = []planted.Bug{planted.AnswerUncommitted, planted.AnyHighWatermark, planted.ReadUncommitted, planted.ShowInherited,
	planted.UnprovenCoordinator, planted.KeepRolledBack, planted.ForgetTombstones,
	planted.ForgetGenerations, planted.AnyGenerationCommits, planted.ObsoleteEpoch, planted.ForgetGroups, planted.GiveTaken, planted.GiveTakenTasks,
	planted.LeakRejectedProducer}

// transactionBugs lists the bugs that need a plan with transactions.
var transactionBugs = []planted.Bug{planted.MarkerWithoutEpoch, planted.DelayedEndTxn, planted.AnyCoordinatorEpoch,
	planted.ShowOpenTransactions, planted.ForgetAborted, planted.LoseAborted, planted.ForgetNextOfProducer,
	planted.ForgetLeaderless, planted.ForgetGroups, planted.ForgetDecisions, planted.RefuseRepeatedMarkers, planted.MarkBeforeCommit,
	planted.TwoEpochsAtOnce, planted.LookAtProducerFirst, planted.ConfuseLateCommit, planted.FenceNobody, planted.VerifyNothing, planted.KeepGuards,
	planted.RefuseAtOnce, planted.UnknownWhileLoading, planted.LeakRejectedProducer}

// shareBugs lists the bugs that need a plan with a share group.
var shareBugs = []planted.Bug{planted.AnyShareLeader, planted.AnyShareState, planted.LateShareStarts, planted.SnapshotOfNews,
	planted.PruneToNewest, planted.KeepLocks}

// rare maps each bug that few seeds find to a seed that does. The search starts at that seed, which saves several
// minutes. An outdated entry only makes the search longer.
var rare = map[planted.Bug]uint64{
	planted.ForgetNextOfProducer: 240, planted.ForgetLeaderless: 141, planted.ForgetHeldBack: 59, planted.IgnorePartitionEpoch: 155,
	planted.UnprovenCoordinator: 38, planted.AnyCoordinatorEpoch: 554, planted.LoseAborted: 62, planted.KeepGuards: 83,
	planted.LatePromotion: 135, planted.PromoteBehind: 47, planted.CutByLeaderOnly: 22, planted.AnswerAnyEpoch: 23,
}

// TestPlantedBugs enables each planted bug in turn. The simulator must detect it within KVORUM_SEEDS seeds (1,000 by default), starting at
// KVORUM_SEED.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	first, n := testseeds.Asked(t, 1000)
	for bug := planted.None + 1; bug < planted.Bugs; bug++ {
		if slices.Contains(slices.Concat(planted.OfRecoveries, planted.OfShares, planted.OfHanging), bug) {
			continue // the simulator does not exercise these; the models in other packages detect them
		}
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			plan := NewPlan
			if some := focus[bug]; some != nil {
				plan = func(seed uint64) Plan {
					p := NewPlanOf(seed, some...)
					if slices.Contains(some, FullStop) {
						return fullStopPlan(seed, p)
					}
					p.Deaths = slices.Contains(proofs, bug) || bug == planted.UnprovenCoordinator
					p.Flush = slices.Contains(some, LoseAllPower)
					p.Unbalanced, p.KafkaElections = p.Flush, bug == planted.UncleanAtOnce
					p.Groups = slices.Contains(groupBugs, bug)
					p.Subscribers = bug == planted.GiveTaken || bug == planted.GiveTakenTasks
					if bug == planted.RegistrationFirst {
						p.BatchRecords = 2
					}
					p.Transactions = slices.Contains(transactionBugs, bug)
					p.Shares = slices.Contains(shareBugs, bug)
					p.Quorums = slices.Contains(planted.OfQuorums, bug)
					return p
				}
			}
			if r := runSeeds(first+rare[bug], n, plan, func(r Result) bool { return r.Broken != "" }); r != nil {
				t.Logf("found by seed %d as %s: %.200s", r.Seed, r.Broken, r.Problem)
				return
			}
			t.Errorf("not detected in %d seeds", n)
		})
	}
}
