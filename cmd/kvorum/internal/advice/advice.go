// Package advice turns the steps that package admin recommends into kvorum command lines, and adds them to errors and health findings.
package advice

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/advice"
	"kvorum/admin/declared"
	"kvorum/admin/health"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/internal/printable"
)

// commands maps each step that package admin recommends to the command or flag that performs it.
var commands = map[advice.Step]string{
	advice.NameBrokers:          "use --brokers HOST:PORT",
	advice.NameControllers:      "use --bootstrap-controller HOST:PORT",
	advice.CorrectControllers:   "(--bootstrap-controller)",
	advice.ConfigureControllers: "use --bootstrap-controller HOST:PORT, or create the profile with --controllers HOST:PORT",
	advice.NameInitialVoters:    "list them with --initial-controllers",
	advice.NameTopics:           "(--topics)",
	advice.NameZooKeeperExport:  "use --export, or correct --zookeeper",
	advice.CorrectSources:       "correct --zookeeper or --metadata",
	advice.AskControllers:       "use --bootstrap-controller HOST:PORT",
	advice.UseNodeSettings: "run the command on a node with -c server.properties, or use --bootstrap-controller with credentials for the controllers, " +
		"or create the profile with --controller-config",
	advice.MakeClusterID: "generate one with `kvorum storage random-uuid`",
	advice.KeepFormatted: "use --ignore-formatted to skip it",
	advice.FormatEmpty:   "format without --import",
	advice.TakePending:   "use --take-pending",
	advice.SendLarger:    "raise the limit with --max-message-bytes",
	advice.WaitLonger:    "check `kvorum cluster health`, or increase --timeout",
	advice.NameCluster:   "use --cluster-id",
	advice.NameLost:      "(--lost)",

	advice.ListBrokers:      "list the brokers with `kvorum cluster brokers`",
	advice.ListGroups:       "list the groups with `kvorum group list`",
	advice.ListTopics:       "list the topics with `kvorum topic list`",
	advice.ListUsers:        "list the users with `kvorum user list`",
	advice.ListTokens:       "list the tokens with `kvorum token list`",
	advice.ListTransactions: "list the transactions with `kvorum transaction list`",
	advice.FindHanging:      "list hanging transactions with `kvorum transaction find-hanging`",
	advice.ListPartitions:   "list the topics with `kvorum topic list` and their partitions with `kvorum topic describe TOPIC`",
	advice.ListMetadata:     "`kvorum metadata tree PATH` lists the paths in a metadata log on disk",
	advice.ShowHealth:       "run `kvorum cluster health` for details",
	advice.ShowQuorum:       "`kvorum quorum status` shows each controller",
	advice.ShowControllers:  "`kvorum quorum status -c server.properties`, run on any node, shows the state of each controller",
	advice.ShowMoves:        "check progress with `kvorum partitions status`",
	advice.ShowRebalances:   "`kvorum group describe GROUP` shows the reason for each rebalance",
	advice.VerifyStorage:    "`kvorum storage verify DIR` on its broker lists the corrupt records",

	advice.CreateTopic:       "create it with `kvorum topic create TOPIC`, or use --allow-auto-topic-creation",
	advice.TrimTopics:        "`kvorum topic trim TOPIC --offset OFFSET` deletes records",
	advice.MovePartitions:    "`kvorum partitions balance --by bytes` evens out disk usage",
	advice.EndMoves:          "(`kvorum partitions wait`, `kvorum partitions cancel`)",
	advice.Rebalance:         "`kvorum partitions balance`",
	advice.EndThrottle:       "`kvorum partitions throttle off`",
	advice.RollMigrationBack: "`kvorum migrate rollback`",
	advice.AddController:     "format it with `kvorum storage format --no-initial-controllers`",
	advice.ListStrays:        "`kvorum partitions strays list` shows the topic IDs of the stray logs, and `strays export` prints their records",
	advice.ListDeleted:       "list the restorable topics with `kvorum topic deleted`",
	advice.FindDeleted:       "list the restorable topics with `kvorum topic deleted`; " + adoptStrays,
	advice.AdoptStrays:       adoptStrays,
	advice.AcceptLoss:        "use --accept-loss",
	advice.EndTransactions:   "use --transactions commit or --transactions abort",
	advice.TakeName:          "use --as to choose another name, or --replace to delete the existing topic",
	advice.MakeUser:          "`kvorum user create NAME` creates the user with a new password",
	advice.GiveUpRecovery:    "`kvorum quorum recover abort DIR` aborts a recovery",

	advice.ResolveTransactions: "`kvorum transaction list --states Unknown` lists them, and `kvorum transaction resolve ID --commit` or --abort ends one",
}

// Command returns the command or flag that performs the recommended step.
func Command(a advice.Advice) string {
	switch a.Step {
	case advice.ShowReplicas:
		return fmt.Sprintf("`kvorum topic describe %s` shows the replicas", cmp.Or(a.Topic, "TOPIC"))
	case advice.ElectUnclean:
		return fmt.Sprintf("`kvorum partitions elect --unclean --topics %s`", cmp.Or(a.Topic, "TOPIC"))
	case advice.RaiseMinISR:
		if a.Topic == "" {
			return "`kvorum cluster config set min.insync.replicas=2`"
		}
		return fmt.Sprintf("`kvorum topic alter-config %s --set min.insync.replicas=2`", a.Topic)
	case advice.EmptyBroker:
		return fmt.Sprintf("`kvorum partitions balance --without %d`", a.Broker)
	case advice.Replicate:
		return fmt.Sprintf("`kvorum partitions balance --topics %s --replicas %d`", a.Topic, a.Replicas)
	case advice.Unregister:
		return fmt.Sprintf("`kvorum cluster unregister --broker %d`", a.Broker)
	case advice.RenewCertificate:
		return fmt.Sprintf("`kvorum tls renew node-%d`, if the certificate was created with `kvorum tls issue`", a.Broker)
	case advice.LeadElsewhere:
		return fmt.Sprintf("`kvorum cluster maintenance start --broker %d` moves leadership to other brokers", a.Broker)
	case advice.ReadAfterDamage:
		return fmt.Sprintf("skip them with `kvorum topic consume %s -p %d -o %d`; `kvorum storage verify DIR` on broker %d lists the corrupt records, "+
			"and `kvorum cluster health` shows how to unblock other consumers",
			a.Topic, a.Partition, a.Offset, a.Broker)
	}
	return commands[a.Step]
}

// Message returns the message of err, with the recommended command or flag inserted after each wrapped error that carries advice. It escapes
// control characters, except for the newlines between joined errors, and hides the values of config providers.
func Message(err error) string { return redact.Text(insertAdvice(err)) }

func insertAdvice(err error) string {
	text, rest := "", err.Error()
	var parts []error
	switch wrapping := err.(type) {
	case *kadm.ShardErrors:
		return printable.Escape(describeShards(wrapping))
	case interface{ Unwrap() error }:
		parts = []error{wrapping.Unwrap()}
	case interface{ Unwrap() []error }:
		parts = wrapping.Unwrap()
	case declared.FileErrors:
		escaped := slices.Clone(wrapping)
		for i, m := range escaped {
			escaped[i].File, escaped[i].Text = printable.Escape(m.File), printable.Escape(m.Text)
		}
		return escaped.Error()
	}
	for _, part := range parts {
		if part == nil {
			continue
		}
		if before, after, ok := strings.Cut(rest, part.Error()); ok { // otherwise err does not include the wrapped message
			if before != "\n" || text == "" {
				before = printable.Escape(before)
			}
			text, rest = text+before+insertAdvice(part), after
		}
	}
	text += printable.Escape(rest)
	if advising, ok := err.(advice.Advising); ok { //nolint:errorlint // The wrapped errors have been handled above.
		text = appendAdvice(text, Command(advising.Advice()))
	}
	return text
}

// appendAdvice appends a recommended command to an error message.
func appendAdvice(text, command string) string {
	if strings.HasSuffix(text, "?") || strings.HasSuffix(text, ".") || strings.HasPrefix(command, "(") {
		return text + " " + command
	}
	return text + ": " + command
}

// AddCommands appends the recommended commands to the remedy of each finding.
func AddCommands(findings []health.Finding) {
	for i := range findings {
		f := &findings[i]
		var how []string
		for _, a := range f.Advice {
			how = append(how, Command(a))
		}
		if len(how) > 0 {
			f.Remedy += " (" + strings.Join(how, ", ") + ")"
		}
	}
}

// Unhealthy converts err to an error that makes the process exit with exit.Unhealthy.
func Unhealthy(err error) error {
	var lines []error
	for line := range strings.SplitSeq(Message(err), "\n") {
		lines = append(lines, exit.UnhealthyError(line))
	}
	return errors.Join(lines...)
}

const adoptStrays = "a retained log with a corrupt manifest becomes a stray log, so check `kvorum partitions strays list` and use `kvorum topic adopt TOPIC`"
