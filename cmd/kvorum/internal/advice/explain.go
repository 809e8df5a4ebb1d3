package advice

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/failure"
)

const (
	checkHealth = "run `kvorum cluster health` to find the unavailable brokers and partitions"
	checkACLs   = "the principal lacks an ACL: ask an administrator, who can test an operation with `kvorum acl check`"
	stopMembers = "the group has active members: stop its consumers first; `kvorum group describe GROUP` lists them"
)

// remedies lists what to do about the errors that brokers return. The first entry that matches applies. An entry with a phrase matches only if the
// message contains the phrase in any case, because brokers use some codes for several causes.
var remedies = []struct {
	code           *kerr.Error
	phrase, remedy string
}{
	{kerr.InvalidRecord, "compacted topic", `compacted topics need a key: use --key, or read a key from each line with -f '%k %v\n'`},
	{kerr.InvalidRecord, "", "check that the record has a key if the topic is compacted; `kvorum topic config describe TOPIC` shows cleanup.policy"},
	{kerr.InvalidTimestamp, "", "use a timestamp within the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms of the broker's clock"},
	{kerr.MessageTooLarge, "", "compress the records with -z, or raise the limit with `kvorum topic config set TOPIC max.message.bytes=N`"},
	{kerr.RecordListTooLarge, "", "the batch is larger than a segment: raise the topic's segment.bytes"},
	{kerr.UnsupportedCompressionType, "", "choose another codec with -z"},
	{kerr.NotEnoughReplicas, "", "the ISR is smaller than min.insync.replicas: `kvorum partitions list --under-replicated` shows the partitions"},
	{kerr.OffsetOutOfRange, "", "`kvorum topic describe TOPIC` shows the start and end offsets"},

	{kerr.TopicAlreadyExists, "create topic", "use --if-not-exists to skip existing topics"},
	{kerr.InvalidTopicException, "collides", "metric names do not distinguish '.' from '_', so choose another name"},
	{kerr.InvalidReplicationFactor, "", "choose another --replication-factor"},
	{kerr.InvalidPartitions, "add partitions", "--total must exceed the current partition count, which cannot be decreased"},
	{kerr.InvalidPartitions, "non-positive", "use --partitions 1 or more"},
	{kerr.InvalidConfig, "not a number", "use a number without a unit, such as 86400000 for one day in milliseconds"},
	{kerr.PolicyViolation, "delete records", "a topic can be trimmed only if its cleanup.policy includes delete; for a compacted topic, produce tombstones"},
	{kerr.PolicyViolation, `guardrail "`, "comply with the guardrail, or ask the cluster's operator to change it with `kvorum guardrail set`"},
	{kerr.ResourceNotFound, "guardrail", "list the guardrails with `kvorum guardrail list`"},
	{kerr.PolicyViolation, " mirror ", "`kvorum mirror list` shows the mirrors"},
	{kerr.PolicyViolation, "", "a policy or limit of the cluster rejects the change: ask the cluster's operator"},
	{kerr.TopicDeletionDisabled, "", "set delete.topic.enable=true on the controllers and brokers"},
	{kerr.ReassignmentInProgress, "", "wait with `kvorum partitions wait`, or cancel with `kvorum partitions cancel`"},
	{kerr.ThrottlingQuotaExceeded, "", "the principal's controller_mutation_rate quota is used up: retry later, or increase --timeout"},

	{kerr.UnknownMemberID, "commit offsets", stopMembers},
	{kerr.RebalanceInProgress, "commit offsets", stopMembers},
	{kerr.GroupSubscribedToTopic, "", "stop the consumers of the topic first; `kvorum group describe GROUP` lists them"},
	{kerr.InconsistentGroupProtocol, "", "the group's members use another protocol or assignor: use another group ID"},
	{kerr.GroupMaxSizeReached, "", "stop another member, or raise the brokers' maximum group size"},

	// An idempotent producer gets this error if it may write to no topic.
	{kerr.ClusterAuthorizationFailed, "was not acknowledged", "the principal needs WRITE on the topic: ask an administrator"},
	{kerr.TopicAuthorizationFailed, "", checkACLs},
	{kerr.GroupAuthorizationFailed, "", checkACLs},
	{kerr.ClusterAuthorizationFailed, "", checkACLs},
	{kerr.TransactionalIDAuthorizationFailed, "", checkACLs},

	{kerr.CoordinatorLoadInProgress, "", "the coordinator is loading its groups: retry in a few seconds"},
	{kerr.CoordinatorNotAvailable, "", checkHealth},
	{kerr.NotCoordinator, "", checkHealth},
	{kerr.LeaderNotAvailable, "", checkHealth},
	{kerr.NotLeaderForPartition, "", checkHealth},
	{kerr.BrokerNotAvailable, "", checkHealth},
	{kerr.ReplicaNotAvailable, "", checkHealth},
	{kerr.KafkaStorageError, "", "a log directory has failed or is full: check `kvorum cluster log-dirs`, and `kvorum cluster health` for corruption"},
}

// Explain adds an action to each error in err that has none. err must be the result of requests to a cluster that has accepted the connection.
func Explain(err error) error {
	switch several := err.(type) {
	case nil:
		return nil
	case failure.Failures:
		explained := failure.Failures{}
		for name, failure := range several {
			explained[name] = Explain(failure)
		}
		return explained
	case interface{ Unwrap() []error }:
		if parts := slices.Clone(several.Unwrap()); len(parts) > 0 && errors.Join(parts...).Error() == err.Error() && !isAdvising(err) {
			for i := range parts {
				parts[i] = Explain(parts[i])
			}
			return errors.Join(parts...)
		}
	}
	if remedy := remedyFor(err); remedy != "" {
		return &explainedError{err, remedy}
	}
	return err
}

func isAdvising(err error) bool {
	_, ok := err.(advice.Advising) //nolint:errorlint // Only the advice of the error itself counts.
	return ok
}

// explainedError is an error with the action that resolves it.
type explainedError struct {
	cause  error
	remedy string
}

func (e *explainedError) Error() string {
	text := e.cause.Error()
	if strings.HasSuffix(text, ".") { // The description of an error code is a sentence.
		return text + " " + strings.ToUpper(e.remedy[:1]) + e.remedy[1:]
	}
	return appendAdvice(text, e.remedy)
}

func (e *explainedError) Unwrap() error { return e.cause }

// remedyFor returns the action for an error, or "" if the error already suggests one or none is known.
func remedyFor(err error) string {
	text := err.Error()
	if errors.As(err, new(advice.Advising)) || strings.Contains(text, "`kvorum ") || strings.HasSuffix(text, "?") {
		return ""
	}
	for _, r := range remedies {
		if errors.Is(err, r.code) && strings.Contains(strings.ToLower(text), r.phrase) {
			return r.remedy
		}
	}
	switch {
	case errors.As(err, new(*url.Error)), errors.Is(err, context.Canceled):
		return "" // The schema registry has failed, or the user has interrupted the command.
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kerr.RequestTimedOut):
		return commands[advice.WaitLonger]
	case errors.As(err, new(*net.OpError)), errors.As(err, new(*kadm.ShardErrors)):
		return checkHealth
	}
	return ""
}

// describeShards describes a request that franz-go split among brokers, without the library's term "shard errors".
func describeShards(shards *kadm.ShardErrors) string {
	var brokers []string
	for _, shard := range shards.Errs {
		if id := shard.Broker.NodeID; id >= 0 {
			brokers = append(brokers, fmt.Sprint(id))
		}
	}
	slices.Sort(brokers)
	where := ""
	switch brokers = slices.Compact(brokers); {
	case len(brokers) == 1:
		where = " on broker " + brokers[0]
	case len(brokers) > 1:
		where = " on brokers " + strings.Join(brokers, ", ")
	}
	return fmt.Sprintf("the %s request failed%s: %v", shards.Name, where, shards.Errs[0].Err)
}
