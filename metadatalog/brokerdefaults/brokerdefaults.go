// Package brokerdefaults stores the defaults that delete something, as each broker has reported them from its server.properties. Every broker applies the least
// destructive values, so one broker's file never decides what is deleted (docs/internals/design/0024-deletion.md).
//
//kvorum:pure
package brokerdefaults

import (
	"iter"
	"strconv"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

var table = statetable.New[kafka.BrokerID, config.DeletingDefaults]("broker.defaults", statetable.FormatBroker, statetable.ParseBroker)

// Resource returns the config resource that stores the reports.
func Resource() image.Resource { return table.Resource() }

// Record returns the records that make report the entry of a broker. There are none if it already is. A broker with an empty report, such as one that runs
// Apache Kafka, has no entry.
func Record(im *image.Image, id kafka.BrokerID, report []byte) []record.Message {
	key := statetable.FormatBroker(id)
	if stored, _ := im.ConfigValue(Resource(), key); stored == string(report) {
		return nil
	}
	return []record.Message{statetable.ConfigRecord(Resource(), key, string(report))}
}

// reports yields the entries of the registered brokers, in the order of their IDs. A fenced broker counts, because it still has replicas.
func reports(im *image.Image) iter.Seq2[kafka.BrokerID, config.DeletingDefaults] {
	return func(yield func(kafka.BrokerID, config.DeletingDefaults) bool) {
		if im.OnlyForeignControllers() { // They do not maintain the entries that a rollback has left.
			return
		}
		for b := range im.Brokers() {
			if d, ok := table.Get(im, b.ID); ok && !yield(b.ID, d) {
				return
			}
		}
	}
}

// Layers returns the configs in effect on a broker. See image.Image.ResolvedLayers.
func Layers(im *image.Image, self kafka.NodeID, static map[string]string, r *config.Resolver) (layers config.Layers, ignored []string) {
	var others []config.DeletingDefaults
	for id, d := range reports(im) {
		if id != kafka.BrokerID(self) { // The broker's own entry may come from its previous process.
			others = append(others, d)
		}
	}
	layers, ignored = im.ResolvedLayers(self, static, r)
	return layers.SharedWith(others), ignored
}

// Sources identifies the parts of an image that Layers depends on. It is comparable.
type Sources struct{ own, cluster, reports *image.ResourceConfig }

// SourcesOf returns the Sources of a broker.
func SourcesOf(im *image.Image, self kafka.NodeID) Sources {
	dynamic := func(name string) *image.ResourceConfig {
		return im.Config(image.Resource{Type: image.ResourceBroker, Name: name})
	}
	s := Sources{own: dynamic(strconv.Itoa(int(self))), cluster: dynamic("")}
	if !im.OnlyForeignControllers() {
		s.reports = im.Config(Resource())
	}
	return s
}

// SameDynamicConfigs reports whether s and other differ at most in the brokers' reports.
func (s Sources) SameDynamicConfigs(other Sources) bool {
	return s.own == other.own && s.cluster == other.cluster
}
