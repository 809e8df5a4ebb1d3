package cluster

import (
	"context"
	"fmt"
	"slices"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// Unregister removes the registration of a permanently removed broker. If dryRun is set, it only checks the preconditions. It fails if the broker
// responds, because the broker would register again, and if the broker still has replicas.
func Unregister(ctx context.Context, c connection.Cluster, id int32, dryRun bool) error {
	info, err := Describe(ctx, c)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(info.Brokers, func(b BrokerInfo) bool { return b.ID == id })
	switch {
	case i < 0:
		return noBroker(id)
	case info.Brokers[i].Answers():
		return fmt.Errorf("broker %d is running and would register again: stop it first", id)
	case info.Brokers[i].Replicas > 0:
		return advice.Attach(fmt.Errorf("%d replicas are still assigned to broker %d: reassign them first", info.Brokers[i].Replicas, id),
			advice.Advice{Step: advice.EmptyBroker, Broker: id})
	case dryRun:
		return nil
	}
	return conn.SendUnregister(ctx, conn.Of(c), id)
}

func noBroker(id int32) error {
	return advice.Errorf(advice.ListBrokers, "broker %d not found", id)
}
