package migration

import (
	"fmt"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
)

// ClientFacts holds evidence of clients that are too old for Kafka 4.x and kvorum brokers. The Kafka protocol has no API that lists client versions;
// brokers expose them only in metrics and in the request log.
type ClientFacts struct {
	// Old lists the group members that use a subscription format from before Kafka 2.4, each with its client ID, address and group.
	Old []string
	// RequestLogDisabled lists the brokers whose request log is not known to include requests from old clients.
	RequestLogDisabled []kafka.BrokerID
	// Err is non-nil if the group members could not be listed.
	Err error
}

// checkClients warns about clients older than Kafka 2.1, whose requests Kafka 4.x and kvorum brokers reject (KIP-896). The operator must look for
// such clients while the brokers still run 3.9.
func checkClients(a *ClusterFacts) []Finding {
	old := func(b *BrokerFacts) bool { return b.Err == nil && !strings.HasPrefix(b.Version, "v4") }
	var affected []kafka.BrokerID
	for i := range a.Brokers {
		if b := &a.Brokers[i]; old(b) {
			affected = append(affected, b.ID)
		}
	}
	if len(affected) == 0 {
		return nil
	}
	text := "clients from before Kafka 2.1, and libraries that use the same API versions, are disconnected when a broker is replaced by a kvorum or Kafka " +
		"4.x broker"
	if len(a.Clients.Old) > 0 {
		text += fmt.Sprintf(". %s a subscription format from before 2.4 and may be affected: %s",
			plural.Phrase(len(a.Clients.Old), "group member uses", "group members use"), FormatList(a.Clients.Old))
	}
	if a.Clients.Err != nil {
		return []Finding{{"old-clients", Blocker, fmt.Sprintf("cannot check the group members for old clients: %v", a.Clients.Err), incompleteAdvice}}
	}
	const metricAdvice = "check the broker metric kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec, which exists only if such clients " +
		"are connected. The request log (kafka-request.log) shows their requests with requestApiVersionDeprecated, client ID, principal and address"
	enableLog := ""
	if len(a.Clients.RequestLogDisabled) > 0 {
		enableLog = fmt.Sprintf(". This requires log level INFO, which is not set on broker %s: kafka-configs.sh --alter --entity-type broker-loggers "+
			"--entity-name ID --add-config kafka.request.logger=INFO", FormatList(a.Clients.RequestLogDisabled))
	}
	return []Finding{{"old-clients", Note, text, metricAdvice + enableLog + ". Upgrade these clients before you replace the brokers"}}
}
