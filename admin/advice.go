package admin

import "fmt"

// Step is an action that an operator can take after an error or a finding. A Step names only the action. The caller decides how to present it, for
// example as a command or as a button.
type Step string

// Steps that supply missing input or correct the input of a call.
const (
	NameBrokers          Step = "specify brokers"
	NameControllers      Step = "specify controllers"
	CorrectControllers   Step = "correct the controller addresses"
	ConfigureControllers Step = "specify the controller addresses, which the brokers do not report"
	NameInitialVoters    Step = "specify all initial voters"
	NameTopics           Step = "specify topics"
	NameZooKeeperExport  Step = "specify the ZooKeeper export"
	CorrectSources       Step = "correct the location of ZooKeeper or the metadata log"
	AskControllers       Step = "query the running controllers"
	UseNodeSettings      Step = "connect to the controllers with a node's settings"
	MakeClusterID        Step = "generate a cluster ID"
	KeepFormatted        Step = "skip directories that are already formatted"
	FormatEmpty          Step = "format without importing"
	TakePending          Step = "include changes that may be uncommitted"
	SendLarger           Step = "raise the record size limit"
	WaitLonger           Step = "wait longer for acknowledgments"
	NameCluster          Step = "specify the cluster ID"
	NameLost             Step = "specify the lost brokers"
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
	ShowMoves        Step = "show reassignments in progress"
	ShowRebalances   Step = "show why a group has rebalanced"
	VerifyStorage    Step = "verify the storage of a broker"
)

// Steps that make a change.
const (
	CreateTopic       Step = "create a topic"
	ReadAfterDamage   Step = "skip corrupt records"
	TrimTopics        Step = "delete records"
	MovePartitions    Step = "reassign partitions"
	Replicate         Step = "increase the replication factor"
	Rebalance         Step = "balance partitions across all brokers"
	RaiseMinISR       Step = "set min.insync.replicas=2 for a topic, or for the cluster"
	EndMoves          Step = "wait for reassignments, or cancel them"
	EmptyBroker       Step = "reassign a broker's replicas to other brokers"
	ElectUnclean      Step = "run an unclean leader election"
	LeadElsewhere     Step = "move leadership to other brokers"
	Unregister        Step = "unregister a broker"
	EndThrottle       Step = "remove a replication throttle"
	RollMigrationBack Step = "roll back the migration"
	RenewCertificate  Step = "renew a node's certificate"
	AddController     Step = "join a new controller to the cluster and add it as a voter"
	ListDeleted       Step = "list deleted topics"
	AcceptLoss        Step = "restore a topic even though records may be missing"
	EndTransactions   Step = "specify how to end open transactions"
	TakeName          Step = "choose another topic name, or replace the existing topic"
	MakeUser          Step = "create a user"
	GiveUpRecovery    Step = "abandon a quorum recovery"

	ResolveTransactions Step = "specify how to resolve unknown transactions"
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

// advise returns a formatted error that suggests step.
func advise(step Step, format string, args ...any) error {
	return &advised{fmt.Errorf(format, args...), Advice{Step: step}}
}
