package migration

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// checkDynamicConfigs reports the dynamic configs that Apache Kafka brokers apply and kvorum brokers do not, such as an added listener.
func checkDynamicConfigs(a *ClusterFacts) []Finding {
	return a.configFindings(func(b *BrokerFacts) (keys []string) {
		for key, value := range b.Dynamic {
			_, removed := config.Removed(key)
			ownMinISR := key == "min.insync.replicas" && b.Settings.Values[key].PerBroker // All replicas must agree on this value.
			if removed || ownMinISR || (config.Layers{Static: b.Static}).Follows(key, value) != nil {
				keys = append(keys, key)
			}
		}
		return keys
	}, Finding{"kvorum-dynamic-config", Later, "a kvorum broker does not apply this config dynamically",
		"move the config to server.properties, and delete the dynamic config"})
}

// checkWithheldClasses reports the Java classes whose names the brokers withhold. Only some of them are built into kvorum.
func checkWithheldClasses(a *ClusterFacts) []Finding {
	return a.configFindings(func(b *BrokerFacts) (keys []string) {
		for key, value := range b.Static {
			standard, _ := config.PluginName(b.Static, key)
			checked := strings.HasPrefix(key, "listener.name.") || strings.HasPrefix(key, "config.providers.") || strings.HasPrefix(standard, "rsm.config.storage.")
			if value == "" && strings.HasSuffix(key, ".class") && checked && standard != "rsm.config.storage.s3.storage.class" {
				keys = append(keys, key)
			}
		}
		return keys
	}, Finding{"kvorum-class", Later, "the broker withholds the value, and a kvorum broker fails to start unless the class is built in",
		"check the broker's file with kvorum migrate broker-config --to kvorum, and then pass --allow kvorum-class"})
}

// configFindings returns one finding for each config that affected returns for any broker.
func (a *ClusterFacts) configFindings(affected func(*BrokerFacts) []string, template Finding) []Finding {
	brokers := map[string][]kafka.BrokerID{}
	for i := range a.Brokers {
		for _, key := range affected(&a.Brokers[i]) {
			brokers[key] = append(brokers[key], a.Brokers[i].ID)
		}
	}
	var out []Finding
	for _, key := range slices.Sorted(maps.Keys(brokers)) {
		f := template
		f.Text = fmt.Sprintf("%s (broker %s): %s", key, FormatList(brokers[key]), f.Text)
		out = append(out, f)
	}
	return out
}
