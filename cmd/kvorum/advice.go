package main

import (
	"cmp"
	"fmt"
	"strings"

	"kvorum/admin"
)

// commands say how the steps that package admin advises are taken here.
var commands = map[admin.Step]string{
	admin.NameBrokers:          "use --brokers HOST:PORT",
	admin.NameControllers:      "use --bootstrap-controller HOST:PORT",
	admin.CorrectControllers:   "(--bootstrap-controller)",
	admin.ConfigureControllers: "use --bootstrap-controller HOST:PORT, or create the profile with --controllers HOST:PORT",
	admin.NameInitialVoters:    "--initial-controllers names them",
	admin.NameTopics:           "(--topics)",
	admin.NameZooKeeperExport:  "use --export, or correct --zookeeper",
	admin.CorrectSources:       "correct --zookeeper or --metadata",
	admin.AskControllers:       "use --bootstrap-controller HOST:PORT",
	admin.UseNodeSettings: "run the command on a node with -c server.properties, or use --bootstrap-controller with credentials for the controllers, " +
		"or create the profile with --controller-config",
	admin.MakeClusterID: "make one with `kvorum storage random-uuid`",
	admin.KeepFormatted: "use --ignore-formatted to leave it as it is",
	admin.FormatEmpty:   "format without --import",
	admin.TakePending:   "use --take-pending",
	admin.SendLarger:    "--max-message-bytes raises the limit",
	admin.WaitLonger:    "`kvorum cluster health` tells more, --timeout waits longer",
	admin.NameCluster:   "use --cluster-id",
	admin.NameLost:      "(--lost)",

	admin.ListBrokers:      "`kvorum cluster brokers` shows those there are",
	admin.ListGroups:       "`kvorum group list` shows those there are",
	admin.ListTopics:       "`kvorum topic list` shows those there are",
	admin.ListUsers:        "`kvorum user list` shows those there are",
	admin.ListTokens:       "`kvorum token list` shows those there are",
	admin.ListTransactions: "`kvorum transaction list` shows those there are",
	admin.FindHanging:      "`kvorum transaction find-hanging` shows those there are",
	admin.ListPartitions:   "`kvorum topic list` shows the topics, `kvorum topic describe TOPIC` their partitions",
	admin.ListMetadata:     "`kvorum metadata tree PATH` lists the nodes of a log on disk",
	admin.ShowHealth:       "`kvorum cluster health` tells more",
	admin.ShowQuorum:       "`kvorum quorum status` shows each controller",
	admin.ShowControllers:  "`kvorum quorum status -c server.properties`, run on any node, shows the state of each controller",
	admin.ShowMoves:        "`kvorum partitions status` shows it",
	admin.ShowRebalances:   "`kvorum group describe GROUP` tells the reason of each rebalance",
	admin.VerifyStorage:    "`kvorum storage verify DIR` on its broker lists the corrupt records",

	admin.CreateTopic:       "create it with `kvorum topic create TOPIC`, or use --allow-auto-topic-creation",
	admin.TrimTopics:        "`kvorum topic trim TOPIC --offset OFFSET` deletes records",
	admin.MovePartitions:    "`kvorum partitions balance --by bytes` evens out disk usage",
	admin.EndMoves:          "(`kvorum partitions wait`, `kvorum partitions cancel`)",
	admin.Rebalance:         "`kvorum partitions balance`",
	admin.EndThrottle:       "`kvorum partitions throttle off`",
	admin.RollMigrationBack: "`kvorum migrate rollback`",
	admin.AddController:     "`kvorum storage format --no-initial-controllers` prepares it",
	admin.ListDeleted:       "`kvorum topic deleted` lists those that can be given back",
	admin.AcceptLoss:        "use --accept-loss",
	admin.EndTransactions:   "--transactions commit or abort ends them",
	admin.TakeName:          "use --as for another one, or --replace to delete that topic",
	admin.MakeUser:          "`kvorum user create NAME` creates the user with a new password",
	admin.GiveUpRecovery:    "`kvorum quorum recover abort DIR` aborts a recovery",

	admin.ResolveTransactions: "`kvorum transaction list --states Unknown` lists them, and `kvorum transaction resolve ID --commit` or --abort ends one",
}

// command is how a step is taken here.
func command(a admin.Advice) string {
	switch a.Step {
	case admin.ShowReplicas:
		return fmt.Sprintf("`kvorum topic describe %s` shows the replicas", cmp.Or(a.Topic, "TOPIC"))
	case admin.ElectUnclean:
		return fmt.Sprintf("`kvorum partitions elect --unclean --topics %s`", cmp.Or(a.Topic, "TOPIC"))
	case admin.RaiseMinISR:
		if a.Topic == "" {
			return "`kvorum cluster config set min.insync.replicas=2`"
		}
		return fmt.Sprintf("`kvorum topic alter-config %s --set min.insync.replicas=2`", a.Topic)
	case admin.EmptyBroker:
		return fmt.Sprintf("`kvorum partitions balance --without %d`", a.Broker)
	case admin.Replicate:
		return fmt.Sprintf("`kvorum partitions balance --topics %s --replicas %d`", a.Topic, a.Replicas)
	case admin.Unregister:
		return fmt.Sprintf("`kvorum cluster unregister --broker %d`", a.Broker)
	case admin.RenewCertificate:
		return fmt.Sprintf("`kvorum tls renew node-%d`, where `kvorum tls issue` has made it", a.Broker)
	case admin.LeadElsewhere:
		return fmt.Sprintf("`kvorum cluster maintenance start --broker %d` has other brokers lead", a.Broker)
	case admin.ReadAfterDamage:
		return fmt.Sprintf("read on after them with `kvorum topic consume %s -p %d -o %d`; `kvorum storage verify DIR` on broker %d lists what is damaged",
			a.Topic, a.Partition, a.Offset, a.Broker)
	}
	return commands[a.Step]
}

// explained is an error's text with the command or flag that helps behind each part that
// has advice.
func explained(err error) string {
	text, from := err.Error(), 0
	var parts []error
	switch wrapping := err.(type) {
	case interface{ Unwrap() error }:
		parts = []error{wrapping.Unwrap()}
	case interface{ Unwrap() []error }:
		parts = wrapping.Unwrap()
	}
	for _, part := range parts {
		if part == nil {
			continue
		}
		said := part.Error()
		if at := strings.Index(text[from:], said); at >= 0 { // else err says it in words of its own
			more := explained(part)
			text = text[:from+at] + more + text[from+at+len(said):]
			from += at + len(more)
		}
	}
	if advising, ok := err.(admin.Advising); ok {
		text = followed(text, command(advising.Advice()))
	}
	return text
}

// followed joins an error's text and a command.
func followed(text, command string) string {
	if strings.HasSuffix(text, "?") || strings.HasSuffix(text, ".") || strings.HasPrefix(command, "(") {
		return text + " " + command
	}
	return text + ": " + command
}

// withCommands completes what is to be done about a finding.
func withCommands(findings []admin.Finding) {
	for i := range findings {
		f := &findings[i]
		var how []string
		for _, a := range f.Advice {
			how = append(how, command(a))
		}
		if len(how) > 0 {
			f.Remedy += " (" + strings.Join(how, ", ") + ")"
		}
	}
}

// unhealthy is an error that makes the process exit with exitUnhealthy.
func unhealthy(err error) error { return unhealthyError(explained(err)) }
