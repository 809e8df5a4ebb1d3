// Package minisr chooses the cluster-wide min.insync.replicas that eligible leader replicas (ELR, KIP-966) require. That value overrides the brokers'
// config files, so it has to come from the brokers. The controller and the admin client share the rule.
//
//kvorum:pure
package minisr

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// Key is the name of the config.
const Key = "min.insync.replicas"

const advice = "choose the value with `kvorum cluster config set " + Key + "=N`"

// Report is the effective default of one broker. Value is 0 if the default is unknown, and Problem is then the reason.
type Report struct {
	Value   int
	Problem string
}

// Overridden returns the report for a broker with a per-broker dynamic config in a cluster without a cluster-wide value. An Apache Kafka broker enforces
// that config, but a kvorum broker enforces the value in its config file, which may be higher.
func Overridden() Report {
	return Report{Problem: "it has a per-broker dynamic config, which only Apache Kafka brokers enforce"}
}

// Parse returns the report for a config value. The value is unknown if text is the placeholder of a config provider.
func Parse(text string) Report {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 1 {
		return Report{Problem: fmt.Sprintf("%.100q is not a positive number", text)}
	}
	return Report{Value: n}
}

// Choose returns a cluster-wide value that lowers no broker's default. current is the existing cluster-wide value, or 0 if there is none. If the brokers
// disagree, only the operator can choose, because a higher value may make partitions reject writes.
func Choose(current int, brokers map[kafka.BrokerID]Report) (int, error) {
	ids := slices.Sorted(maps.Keys(brokers))
	if len(ids) == 0 {
		return current, nil
	}
	for _, id := range ids {
		if r := brokers[id]; r.Value < 1 {
			return 0, fmt.Errorf("ELR needs a cluster-wide %s, and the value on broker %d is unknown (%s); %s", Key, id, r.Problem, advice)
		}
	}
	byValue := func(a, b kafka.BrokerID) int { return brokers[a].Value - brokers[b].Value }
	switch low, high := slices.MinFunc(ids, byValue), slices.MaxFunc(ids, byValue); {
	case brokers[high].Value <= current:
		return current, nil
	case byValue(low, high) == 0:
		return brokers[high].Value, nil
	default:
		return 0, fmt.Errorf("ELR needs a cluster-wide %s, but broker %d has %d and broker %d has %d; %s, and delete any higher per-broker dynamic config",
			Key, low, brokers[low].Value, high, brokers[high].Value, advice)
	}
}
