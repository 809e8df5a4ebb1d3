package admin

import "fmt"

// Step is what an operator can do next about an error or a finding. This package says
// what, and not how: a command line names its command or flag, a console has a button.
type Step string

// The steps that give this package what it was called without, or other input.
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

// The steps that show more.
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

// The steps that change something.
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
	ListDeleted       Step = "list deleted topics"
	AcceptLoss        Step = "give a topic back though records may be missing"
	EndTransactions   Step = "say what becomes of open transactions"
	TakeName          Step = "name a topic otherwise, or replace the one that has the name"
	MakeUser          Step = "make a user"
	GiveUpRecovery    Step = "give up a recovery of the quorum"

	ResolveTransactions Step = "say what becomes of unknown transactions"
)

// Advice is a step and what it is about; what it does not concern is zero.
type Advice struct {
	Step      Step
	Topic     string // with ElectUnclean and Replicate, one or more topics separated by commas
	Partition int32
	Offset    int64
	Broker    int32
	Replicas  int
}

// Advising is an error that comes with advice. errors.As finds it among others.
type Advising interface {
	error
	Advice() Advice
}

// advised is an error with advice of its own.
type advised struct {
	error
	advice Advice
}

func (a *advised) Unwrap() error  { return a.error }
func (a *advised) Advice() Advice { return a.advice }

// advise makes an error after which a step helps.
func advise(step Step, format string, args ...any) error {
	return &advised{fmt.Errorf(format, args...), Advice{Step: step}}
}
