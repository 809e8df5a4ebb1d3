package admin

import (
	"kvorum/admin/advice"
	"kvorum/admin/failure"
)

// Step is an action that an operator can take after an error or a finding. See [advice.Step].
type Step = advice.Step

// Steps that supply missing input or correct the input of a call.
const (
	NameBrokers          Step = advice.NameBrokers
	NameControllers      Step = advice.NameControllers
	CorrectControllers   Step = advice.CorrectControllers
	ConfigureControllers Step = advice.ConfigureControllers
	NameInitialVoters    Step = advice.NameInitialVoters
	NameTopics           Step = advice.NameTopics
	NameZooKeeperExport  Step = advice.NameZooKeeperExport
	CorrectSources       Step = advice.CorrectSources
	AskControllers       Step = advice.AskControllers
	UseNodeSettings      Step = advice.UseNodeSettings
	MakeClusterID        Step = advice.MakeClusterID
	KeepFormatted        Step = advice.KeepFormatted
	FormatEmpty          Step = advice.FormatEmpty
	TakePending          Step = advice.TakePending
	SendLarger           Step = advice.SendLarger
	WaitLonger           Step = advice.WaitLonger
	NameCluster          Step = advice.NameCluster
	NameLost             Step = advice.NameLost
)

// Steps that show more information.
const (
	ListBrokers      Step = advice.ListBrokers
	ListGroups       Step = advice.ListGroups
	ListTopics       Step = advice.ListTopics
	ListUsers        Step = advice.ListUsers
	ListTokens       Step = advice.ListTokens
	ListTransactions Step = advice.ListTransactions
	FindHanging      Step = advice.FindHanging
	ListPartitions   Step = advice.ListPartitions
	ListMetadata     Step = advice.ListMetadata
	ShowReplicas     Step = advice.ShowReplicas
	ShowHealth       Step = advice.ShowHealth
	ShowQuorum       Step = advice.ShowQuorum
	ShowControllers  Step = advice.ShowControllers
	ShowMoves        Step = advice.ShowMoves
	ShowRebalances   Step = advice.ShowRebalances
	VerifyStorage    Step = advice.VerifyStorage
)

// Steps that make a change.
const (
	CreateTopic         Step = advice.CreateTopic
	ReadAfterDamage     Step = advice.ReadAfterDamage
	TrimTopics          Step = advice.TrimTopics
	MovePartitions      Step = advice.MovePartitions
	Replicate           Step = advice.Replicate
	Rebalance           Step = advice.Rebalance
	RaiseMinISR         Step = advice.RaiseMinISR
	EndMoves            Step = advice.EndMoves
	EmptyBroker         Step = advice.EmptyBroker
	ElectUnclean        Step = advice.ElectUnclean
	LeadElsewhere       Step = advice.LeadElsewhere
	Unregister          Step = advice.Unregister
	EndThrottle         Step = advice.EndThrottle
	RollMigrationBack   Step = advice.RollMigrationBack
	RenewCertificate    Step = advice.RenewCertificate
	AddController       Step = advice.AddController
	ListStrays          Step = advice.ListStrays
	ListDeleted         Step = advice.ListDeleted
	AcceptLoss          Step = advice.AcceptLoss
	EndTransactions     Step = advice.EndTransactions
	TakeName            Step = advice.TakeName
	MakeUser            Step = advice.MakeUser
	GiveUpRecovery      Step = advice.GiveUpRecovery
	ResolveTransactions Step = advice.ResolveTransactions
)

// Advice is a Step and the objects that it applies to. See [advice.Advice].
type Advice = advice.Advice

// Advising is an error that suggests a next step. See [advice.Advising].
type Advising = advice.Advising

// Failures is the error of a bulk operation that failed for some resources. See [failure.Failures].
type Failures = failure.Failures
