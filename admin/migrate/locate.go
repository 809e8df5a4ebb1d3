package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// brokers returns the access to the brokers in Bootstrap.
func (m *Migration) brokers() conn.Access {
	return conn.Access{Brokers: strings.Split(m.Bootstrap, ","), Timeout: m.Timeout, Security: m.Security}
}

// LocateZooKeeper returns the zookeeper.connect of the brokers in Bootstrap or, if they are in KRaft mode, of the controllers.
func (m *Migration) LocateZooKeeper(ctx context.Context) (string, error) {
	c, err := conn.Connect(ctx, m.brokers())
	if err != nil {
		return "", err
	}
	defer c.Close()
	within, cancel := c.Within(ctx)
	defer cancel()
	metadata, err := c.Admin.BrokerMetadata(within)
	if err != nil {
		return "", fmt.Errorf("list brokers: %w", err)
	}
	for _, id := range metadata.Brokers.NodeIDs() {
		if connect := queryBroker(within, c.Client, kafka.BrokerID(id)).Configs["zookeeper.connect"]; connect != "" {
			return connect, nil
		}
	}
	p, _, err := Progress(ctx, m.controllers())
	if err != nil {
		return "", fmt.Errorf("no broker reports zookeeper.connect, and %w", err)
	}
	if p.ZooKeeper == "" {
		return "", errors.New("the migration is complete, and no node has zookeeper.connect")
	}
	return p.ZooKeeper, nil
}

// CheckCluster returns an error unless the brokers in Bootstrap have the cluster ID that is stored in ZooKeeper.
func (m *Migration) CheckCluster(ctx context.Context) error {
	brokers := m.brokers()
	got, failed := brokers.ClusterID(ctx, false)
	if failed != nil {
		return conn.UnreachableError(brokers.Brokers, failed)
	}
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return err
	}
	defer z.Close()
	n, _, err := z.Get(ctx, znode.ClusterIDPath)
	if err != nil {
		return err
	}
	want, err := znode.DecodeClusterID(n.Data)
	if err != nil {
		return fmt.Errorf("read %s in ZooKeeper: %w", znode.ClusterIDPath, err)
	}
	if got != want {
		return fmt.Errorf("the brokers belong to cluster %s, and ZooKeeper at %s to cluster %s", got, m.ZooKeeper, want)
	}
	return nil
}
