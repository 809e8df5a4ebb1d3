// Package advice defines the next steps that errors and health findings suggest. Use errors.As to find an [Advising] in an error, and decide how to
// present its [Step], for example as a command or as a button.
package advice

import (
	"fmt"
)

// Step is an action that an operator can take after an error or a finding. A Step names only the action. The caller decides how to present it, for
// example as a command or as a button.
type Step string

// Steps that supply missing input or correct the input of a call.
const (
	NameBrokers          Step = "name brokers"
	NameControllers      Step = "name controllers"
	CorrectControllers   Step = "correct the addresses of the controllers"
	ConfigureControllers Step = "give the addresses of the controllers, which the brokers do not report"
	NameInitialVoters    Step = "name all controllers of the quorum"
	NameTopics           Step = "name topics"
	NameZooKeeperExport  Step = "name the export of ZooKeeper"
	CorrectSources       Step = "correct where ZooKeeper or the metadata log is"
	AskControllers       Step = "ask the running controllers"
	UseNodeSettings      Step = "connect to the controllers with a node's settings"
	MakeClusterID        Step = "make a cluster id"
	KeepFormatted        Step = "leave directories that are formatted as they are"
	FormatEmpty          Step = "format without importing"
	TakePending          Step = "take changes that may not be committed"
	SendLarger           Step = "send larger records"
	WaitLonger           Step = "wait longer for acknowledgements"
	NameCluster          Step = "name the cluster's id"
	NameLost             Step = "name brokers that are lost"
)

// Steps that show more information.
const (
	ListBrokers      Step = "list brokers"
	ListGroups       Step = "list groups"
	ListTopics       Step = "list topics"
	ListUsers        Step = "list users"
	ListTokens       Step = "list delegation tokens"
	ListTransactions Step = "list transactions"
	FindHanging      Step = "find hanging transactions"
	ListPartitions   Step = "list topics and their partitions"
	ListMetadata     Step = "list the metadata tree"
	ShowReplicas     Step = "show the replicas of partitions"
	ShowHealth       Step = "show the health of the cluster"
	ShowQuorum       Step = "show the quorum"
	ShowControllers  Step = "show the state of each controller"
	ShowMoves        Step = "show partitions that are being moved"
	ShowRebalances   Step = "show why a group has rebalanced"
	VerifyStorage    Step = "verify the storage of a broker"
)

// Steps that make a change.
const (
	CreateTopic       Step = "create a topic"
	ReadAfterDamage   Step = "read on after damaged records"
	TrimTopics        Step = "delete records"
	MovePartitions    Step = "move partitions"
	Replicate         Step = "give a topic more replicas"
	Rebalance         Step = "spread partitions over all brokers"
	RaiseMinISR       Step = "set min.insync.replicas=2 for a topic, or for the cluster"
	EndMoves          Step = "wait for moves, or cancel them"
	EmptyBroker       Step = "give a broker's replicas to others"
	ElectUnclean      Step = "elect leaders that lack records"
	LeadElsewhere     Step = "have other brokers lead"
	Unregister        Step = "unregister a broker"
	EndThrottle       Step = "end a throttle"
	RollMigrationBack Step = "roll the migration back"
	RenewCertificate  Step = "renew a node's certificate"
	AddController     Step = "let a new controller join the cluster, and add it"
	ListStrays        Step = "list stray logs"
	ListDeleted       Step = "list deleted topics"
	FindDeleted       Step = "list deleted topics and stray logs"
	AdoptStrays       Step = "list stray logs, and adopt a topic from them"
	AcceptLoss        Step = "give a topic back though records may be missing"
	EndTransactions   Step = "say what becomes of open transactions"
	TakeName          Step = "name a topic otherwise, or replace the one that has the name"
	MakeUser          Step = "make a user"
	GiveUpRecovery    Step = "give up a recovery of the quorum"

	ResolveTransactions Step = "say what becomes of unknown transactions"
)

// Advice is a Step and the objects that it applies to. Fields that the step does not use are zero.
type Advice struct {
	Step      Step
	Topic     string // for ElectUnclean and Replicate, a comma-separated list of topics
	Partition int32
	Offset    int64
	Broker    int32
	Replicas  int
}

// Advising is an error that suggests a next step. Use errors.As to find it in an error chain.
type Advising interface {
	error
	Advice() Advice
}

// advised is an error with attached advice.
type advised struct {
	error
	advice Advice
}

func (a *advised) Unwrap() error  { return a.error }
func (a *advised) Advice() Advice { return a.advice }

// Errorf returns a formatted error that suggests step.
func Errorf(step Step, format string, args ...any) error {
	return Attach(fmt.Errorf(format, args...), Advice{Step: step})
}

// Attach returns err with advice.
func Attach(err error, advice Advice) error { return &advised{err, advice} }
