//go:build processes

package responses

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/integration/kit/peer"
)

// TestDynamicConfigs requests a change of each broker config, both for one broker and cluster-wide, and compares the result with Apache Kafka's.
// kvorum applies every change that it accepts (see TestEveryDynamicKey in package config) and rejects the others with an error.
func TestDynamicConfigs(t *testing.T) {
	const golden = "testdata/apache-4.4.0-dynamic.txt"
	scenario{
		properties: map[string]string{}, directories: 1, run: (*recorder).dynamic, version: peer.V44, golden: golden, differences: unsupportedChanges(golden),
	}.compare(t)
}

// unsupportedChanges returns the config changes that Apache Kafka accepts and kvorum rejects, or the reverse.
func unsupportedChanges(golden string) map[string]string {
	recorded, _ := os.ReadFile(golden) // the file does not exist before the first -update
	taken, known := parseTranscript(string(recorded)), map[string]string{}
	for _, k := range config.Keys(config.ScopeBroker) {
		value := changed(k)
		if strings.Contains(taken[k.Name+"="+value], "error 0") && (config.Layers{}).Follows(k.Name, value) != nil {
			known[k.Name+"="+value] = "kvorum does not support the change and rejects it"
		}
	}
	known["metric.reporters=other"] = "Apache Kafka cannot load the class, and kvorum ignores the config"
	return known
}

// dynamic sends each change with ValidateOnly, so that no result depends on an earlier change.
func (a *recorder) dynamic() {
	for _, k := range config.Keys(config.ScopeBroker) {
		if strings.HasPrefix(k.Name, "kvorum.") {
			continue // Apache Kafka does not have the config.
		}
		value := changed(k)
		if real := map[string]string{"cordoned.log.dirs": a.dirs[0], "listeners": a.movedListeners()}[k.Name]; real != "" {
			value = real
		}
		var lines []string
		for _, broker := range []string{"1", ""} {
			resp := a.request(1, func() kmsg.Request {
				req := kmsg.NewPtrIncrementalAlterConfigsRequest()
				req.ValidateOnly = true
				r := kmsg.NewIncrementalAlterConfigsRequestResource()
				r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, broker
				r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: k.Name, Value: &value}}
				req.Resources = append(req.Resources, r)
				return req
			}).(*kmsg.IncrementalAlterConfigsResponse)
			lines = append(lines, fmt.Sprintf("broker %q: error %d", broker, resp.Resources[0].ErrorCode))
		}
		a.note(k.Name+"="+changed(k), lines)
	}
}

// movedListeners returns the node's listeners config with the first listener on a different address.
func (a *recorder) movedListeners() string {
	described := a.request(1, func() kmsg.Request {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
			ConfigNames: []string{"listeners"}}}
		return req
	}).(*kmsg.DescribeConfigsResponse)
	host, _, err := net.SplitHostPort(a.address)
	if err != nil {
		a.Fatal(err)
	}
	return strings.Replace(*described.Resources[0].Configs[0].Value, host, "127.0.0.99", 1)
}

// changed returns a non-default value for the config that a broker could accept.
func changed(k *config.Key) string {
	if value, ok := map[string]string{
		"compression.type": "zstd", "log.message.timestamp.type": "LogAppendTime", "log.cleanup.policy": "compact", "log.cleaner.threads": "2",
		"log.local.retention.ms": "1000", "log.local.retention.bytes": "1000", "unclean.recovery.strategy": "None",
		"max.connections.per.ip.overrides": "127.0.0.1:9",
		"log.cleaner.min.cleanable.ratio":  "0.25", "log.cleaner.io.buffer.load.factor": "0.5", "log.cleaner.dedupe.buffer.size": "134217729",
		"log.cleaner.max.compaction.lag.ms": "1000000", "compression.gzip.level": "5", "compression.lz4.level": "5",
		"compression.zstd.level": "5", "max.decompressed.message.bytes": "1000000", "log.flush.interval.messages": "1000000",
	}[k.Name]; ok {
		return value
	}
	switch k.Type {
	case config.Boolean:
		return strconv.FormatBool(k.Default.Text != "true")
	case config.Int, config.Short, config.Long:
		if n, err := strconv.ParseInt(k.Default.Text, 10, 64); err == nil && n >= 0 && n < 1<<31-1 {
			return strconv.FormatInt(n+1, 10)
		}
		return "1000000"
	case config.Double:
		return "1000000"
	}
	return "other"
}
