package features

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/replication"
)

// prepareELR validates changes that enable ELR, and ensures that they preserve min.insync.replicas. The controller normally does that. The client takes
// over if the controller cannot query the brokers, or if it runs Apache Kafka, which stores its own value.
func prepareELR(ctx context.Context, c *conn.Cluster, changes []Change, dryRun bool) error {
	keepsMinISR, rejection := send(ctx, c, changes, Raise, true)
	if keepsMinISR || rejection != nil && !errors.Is(rejection, kerr.FeatureUpdateFailed) { // This code means that the controller could not choose the value.
		return rejection
	}
	err := storeMinISR(ctx, c, rejection, dryRun)
	switch {
	case !errors.Is(err, kerr.ClusterAuthorizationFailed):
		return err
	case rejection != nil:
		return rejection
	}
	return fmt.Errorf("the active controller could lower %s, and preventing that requires DESCRIBE_CONFIGS and ALTER_CONFIGS on the cluster: %w", minisr.Key, err)
}

// storeMinISR stores the brokers' min.insync.replicas as the cluster-wide default, which changes no effective value. rejection is the controller's reason
// for not choosing a value, or nil.
func storeMinISR(ctx context.Context, c *conn.Cluster, rejection error, dryRun bool) error {
	defaults, err := cluster.BrokerConfigs(ctx, c, -1)
	if err != nil {
		return fmt.Errorf("read %s before enabling ELR: %w", minisr.Key, err)
	}
	current, source := minISRIn(defaults)
	set := source != ""
	if set && (rejection != nil || current.Value == 0) {
		return rejection
	}
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return err
	}
	reports := map[kafka.BrokerID]minisr.Report{}
	for _, b := range brokers {
		id := kafka.BrokerID(b.ID)
		if b.State == cluster.BrokerFenced {
			if reports[id] = current; !set {
				reports[id] = minisr.Report{Problem: "the broker is fenced"}
			}
			continue
		}
		configs, err := cluster.BrokerConfigs(ctx, c, b.ID)
		if err != nil {
			return fmt.Errorf("read %s before enabling ELR: %w", minisr.Key, err)
		}
		if reports[id], source = minISRIn(configs); !set && source == kmsg.ConfigSourceDynamicBrokerConfig.String() {
			reports[id] = minisr.Overridden()
		}
	}
	value, err := minisr.Choose(current.Value, reports)
	if err != nil || value == current.Value {
		return err
	}
	text := strconv.Itoa(value)
	if value == 1 && !set { // An explicit 1 would replace the default minimum of the topics.
		text = replication.MarkedPlaceholder()
	}
	return cluster.AlterBrokerConfigs(ctx, c, -1, map[string]string{minisr.Key: text}, nil, dryRun)
}

func minISRIn(configs []cluster.BrokerConfig) (_ minisr.Report, source string) {
	for _, c := range configs {
		if c.Key == minisr.Key {
			return minisr.Parse(c.Value), c.Source
		}
	}
	return minisr.Report{Problem: "the broker did not report the config"}, ""
}
