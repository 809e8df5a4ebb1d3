// Package replication holds the metadata of the default replication: which min.insync.replicas a topic gets if its creator specifies none, and which topics
// have fewer than three replicas only because the cluster was too small. The controller's decisions apply both
// (docs/internals/design/0033-default-replication.md).
//
//kvorum:pure
package replication

import (
	"math"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// featureStaticMinISR appears only in the registration of a kvorum broker whose config file sets min.insync.replicas, and is never finalized. Its maximum
// level is the value. The controller cannot read the brokers' files, and must know the value of a stopped broker too.
const featureStaticMinISR = "kvorum.static.min.insync.replicas"

// BrokerFeatures returns the features with which a broker registers its static replication configs.
func BrokerFeatures(static map[string]string) []image.FeatureRange {
	value := parseMinISR(static[config.MinISRKey])
	if value == 0 {
		return nil
	}
	return []image.FeatureRange{{Name: featureStaticMinISR, MaxSupportedVersion: int16(min(value, math.MaxInt16))}}
}

// parseMinISR returns 0 for a value that is missing or invalid.
func parseMinISR(text string) int {
	value, _ := strconv.Atoi(strings.TrimSpace(text))
	return max(value, 0)
}

// staticMinISR returns the highest min.insync.replicas in the config files of the controller and the registered brokers, or 0 if none sets it.
func staticMinISR(im *image.Image, static map[string]string) int {
	highest := parseMinISR(static[config.MinISRKey])
	for b := range im.Brokers() {
		for _, f := range b.Features {
			if f.Name == featureStaticMinISR {
				highest = max(highest, int(f.MaxSupportedVersion))
			}
		}
	}
	return highest
}

// explicitKey is the only key of explicit. It is not the config's name, because code that looks for config changes does not always check the resource type.
const explicitKey = "cluster.min.isr"

// explicit has an entry if an operator has set the cluster-wide min.insync.replicas to the value of the placeholder.
var explicit = statetable.New[string, struct{}]("replication.explicit", func(k string) string { return k }, func(k string) (string, error) { return k, nil })

// placeholder is the cluster-wide min.insync.replicas that a controller stores if ELR needs a value and no config supplies one.
const placeholder = 1

// clusterMinISR reports whether the metadata has a cluster-wide min.insync.replicas, and whether an operator chose it.
func clusterMinISR(im *image.Image) (stored, chosen bool) {
	_, stored = im.ConfigValue(image.Resource{Type: image.ResourceBroker}, config.MinISRKey)
	return stored, stored && !HasPlaceholder(im)
}

// MarkedPlaceholder returns the text of the placeholder in a cluster that does not have ELR yet, or any longer. A plain 1 in such a cluster is an operator's.
func MarkedPlaceholder() string { return config.StoredDefault(placeholder) }

// HasPlaceholder reports whether the cluster-wide min.insync.replicas is a value that no operator chose.
func HasPlaceholder(im *image.Image) bool {
	text, _ := im.ConfigValue(image.Resource{Type: image.ResourceBroker}, config.MinISRKey)
	return text == MarkedPlaceholder() || parseMinISR(text) == placeholder && im.ELREnabled() && !explicit.Has(im, explicitKey)
}

// ClusterMinISRSet returns the records that accompany an operator's change of the cluster-wide min.insync.replicas. A nil value removes the config.
func ClusterMinISRSet(im *image.Image, value *string) []record.Message {
	switch marked, wanted := explicit.Has(im, explicitKey), value != nil && parseMinISR(*value) == placeholder; {
	case wanted && !marked:
		return []record.Message{explicit.Put(explicitKey, struct{}{})}
	case marked && !wanted:
		return []record.Message{explicit.Delete(explicitKey)}
	}
	return nil
}

// HasOwnMinISR reports whether a topic has a node config of its own for min.insync.replicas, such as transaction.state.log.min.isr. Such a topic does not
// inherit the cluster's min.insync.replicas.
func HasOwnMinISR(topic string) bool {
	return topic == kafka.TransactionsTopic || topic == kafka.ShareStateTopic || topic == kafka.RemoteMetadataTopic
}

// MinISR returns the min.insync.replicas to store for a topic without an explicit value of its own, or "" if the inherited value is the right one. static
// holds the controller's properties.
func MinISR(im *image.Image, static map[string]string, topic string, replicas int) string {
	value := 1
	if replicas >= config.DefaultReplicas {
		value = config.DefaultMinISR
	}
	if HasOwnMinISR(topic) {
		return config.StoredDefault(value)
	}
	stored, chosen := clusterMinISR(im)
	if chosen {
		return ""
	}
	if fromFile := staticMinISR(im, static); fromFile > 0 {
		if !stored {
			return ""
		}
		value = fromFile // The placeholder hides the config files from the brokers.
	}
	if value == 1 {
		return ""
	}
	return config.StoredDefault(value)
}

// SetMinISR adds the result of MinISR to the configs of a topic, unless they have an explicit value. It replaces an earlier default.
func SetMinISR(im *image.Image, static map[string]string, topic string, replicas int, configs map[string]string) {
	if text, set := configs[config.MinISRKey]; set && !config.IsStoredDefault(text) {
		return
	}
	delete(configs, config.MinISRKey)
	if text := MinISR(im, static, topic, replicas); text != "" {
		configs[config.MinISRKey] = text
	}
}
