package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
	"kvorum/admin/internal/quorum"
	"kvorum/admin/metadata"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/migration"
	"kvorum/migration/kraft"
	"kvorum/migration/settings"
	"kvorum/protocol"
)

// VerifySettings compares the configs of the running controllers with the configs that a plan has recorded for the old controllers.
func (k *KRaft) VerifySettings(ctx context.Context, plan *kraft.Plan) ([]migration.Finding, error) {
	source := kraft.SettingsSource(plan.Controllers)
	if len(source.Nodes) == 0 || slices.ContainsFunc(source.Nodes, func(n settings.Node) bool { return len(n.Values) == 0 && n.Error == "" }) {
		return nil, errors.New("the plan does not contain the old controllers' configs: use the JSON plan that this release created before the migration")
	}
	clusterID, controllers, err := controllerSettings(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	if clusterID != plan.ClusterID {
		return nil, fmt.Errorf("the plan is for cluster %s, but the controllers belong to cluster %s", plan.ClusterID, clusterID)
	}
	return migration.CompareSettings(source, controllers), nil
}

// verifySettings compares the configs of the controllers with the configs of the running brokers.
func (m *Migration) verifySettings(ctx context.Context) []migration.Finding {
	clusterID, controllers, err := controllerSettings(ctx, m.controllers())
	source := settings.Source{Migration: settings.FromZooKeeper}
	if err == nil {
		source.Nodes, err = m.runningBrokerSettings(ctx, clusterID)
	}
	if err != nil {
		return []migration.Finding{{Check: settings.CheckComplete, Severity: migration.Blocker,
			Text: fmt.Sprintf("cannot compare the configs of the brokers and the controllers: %v", err),
			Do:   "use a profile with the addresses and credentials of both, or allow this check to compare only the metadata"}}
	}
	return migration.CompareSettings(source, controllers)
}

// runningBrokerSettings queries the brokers in both modes. It finds them in the metadata log, because brokers in KRaft mode do not register in ZooKeeper.
func (m *Migration) runningBrokerSettings(ctx context.Context, clusterID string) (nodes []settings.Node, err error) {
	access := m.brokers()
	if m.Bootstrap == "" {
		state, err := metadata.CurrentState(ctx, m.controllers())
		if err != nil {
			return nil, err
		}
		if access.Brokers = registeredAddresses(state.Image, m.Security); len(access.Brokers) == 0 {
			return nil, fmt.Errorf("no broker has a listener with security protocol %s", conn.SecurityProtocolOf(m.Security))
		}
	}
	c, err := conn.Connect(ctx, access)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	within, cancel := c.Within(ctx)
	defer cancel()
	found, err := c.Admin.BrokerMetadata(within)
	switch {
	case err != nil:
		return nil, fmt.Errorf("list brokers: %w", err)
	case found.Cluster != clusterID:
		return nil, fmt.Errorf("the brokers belong to cluster %s, and the controllers to cluster %s", found.Cluster, clusterID)
	case len(found.Brokers) == 0:
		return nil, errors.New("no broker is running")
	}
	for _, id := range found.Brokers.NodeIDs() {
		within, cancel := c.Within(ctx)
		entries, err := configEntries(configsRequest(kafka.NodeID(id)).RequestWith(within, c.Client))
		cancel()
		nodes = append(nodes, settingsOf(kafka.NodeID(id), entries, err))
	}
	return nodes, nil
}

func brokerEntries(configs []kadm.Config) (entries []config.Entry) {
	for _, c := range configs {
		e := config.Entry{Name: c.Key, Value: c.Value, Source: config.Source(c.Source)}
		for _, s := range c.Synonyms {
			e.Synonyms = append(e.Synonyms, config.Synonym{Name: s.Key, Value: s.Value, Source: config.Source(s.Source)})
		}
		entries = append(entries, e)
	}
	return entries
}

// controllerSettings queries every voter, because each of them can become the active controller.
func controllerSettings(ctx context.Context, a Access) (clusterID string, nodes []settings.Node, err error) {
	if a, err = a.Route(ctx, protocol.KeyDescribeMigration); err != nil {
		return "", nil, err
	}
	status, err := quorum.Describe(ctx, a)
	if err != nil {
		return "", nil, err
	}
	for _, c := range voterConfigs(ctx, a, status.Voters) {
		nodes = append(nodes, c.Settings)
	}
	return status.ClusterID, nodes, nil
}

// voterConfigs fetches the configs of each controller.
func voterConfigs(ctx context.Context, a Access, voters []quorum.Replica) []kraft.Controller {
	out := make([]kraft.Controller, len(voters))
	var wg sync.WaitGroup
	for i, v := range voters {
		wg.Go(func() {
			entries, err := voterEntries(ctx, a, &v)
			out[i] = kraft.Controller{ID: v.ID, DirectoryID: v.DirectoryID, Address: v.Address, Settings: settingsOf(v.ID, entries, err), Err: err}
			if err == nil {
				out[i].Static = staticConfigs(entries)
			}
		})
	}
	wg.Wait()
	return out
}

// voterEntries queries one controller directly, because brokers do not forward DescribeConfigs. If the advertised address fails, it tries the addresses
// that the operator specified. A node rejects a request for the configs of another node.
func voterEntries(ctx context.Context, a Access, v *quorum.Replica) ([]config.Entry, error) {
	direct := a
	if a.ThroughBrokers {
		direct = Access{Brokers: a.Controllers, Timeout: a.Timeout, Security: a.ControllerSecurity}
	}
	if v.Address != "" {
		others := slices.DeleteFunc(slices.Clone(direct.Brokers), func(address string) bool { return address == v.Address })
		direct.Brokers = append([]string{v.Address}, others...)
	}
	if len(direct.Brokers) == 0 {
		return nil, errors.New("the controller's address is unknown")
	}
	if a.ThroughBrokers && conn.SecurityProtocolOf(direct.Security) == kafka.Plaintext && direct.RejectsClient(ctx) {
		direct.Security = a.Security
	}
	var first error
	for _, address := range direct.Brokers {
		entries, err := configEntries(conn.Send[*kmsg.DescribeConfigsResponse](ctx, address, a.Timeout, configsRequest(v.ID), direct.ConnectOptions()...))
		if err == nil {
			return entries, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

func configsRequest(id kafka.NodeID) *kmsg.DescribeConfigsRequest {
	req := cluster.BrokerConfigsRequest(int32(id))
	req.IncludeSynonyms = true
	return req
}

// configEntries converts the outcome of a configsRequest.
func configEntries(resp *kmsg.DescribeConfigsResponse, err error) ([]config.Entry, error) {
	if err != nil {
		return nil, errors.New(conn.Reason(err))
	}
	var entries []config.Entry
	for _, r := range resp.Resources {
		if err := failure.WithMessage(kerr.ErrorForCode(r.ErrorCode), conn.OrEmpty(r.ErrorMessage)); err != nil {
			return nil, err
		}
		for _, c := range r.Configs {
			e := config.Entry{Name: c.Name, Value: c.Value, Source: config.Source(c.Source)}
			for _, s := range c.ConfigSynonyms {
				e.Synonyms = append(e.Synonyms, config.Synonym{Name: s.Name, Value: s.Value, Source: config.Source(s.Source)})
			}
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return nil, errors.New("the node reported no configs")
	}
	return entries, nil
}

func settingsOf(id kafka.NodeID, entries []config.Entry, err error) settings.Node {
	if err != nil {
		return settings.Node{ID: id, Error: err.Error()}
	}
	return settings.NewNode(id, entries)
}

// staticConfigs returns the configs from a node's server.properties. Sensitive values are empty.
func staticConfigs(entries []config.Entry) map[string]string {
	static := map[string]string{}
	for _, e := range entries {
		for _, s := range e.Synonyms {
			if s.Name == e.Name && s.Source == config.FromStatic {
				static[e.Name] = conn.OrEmpty(s.Value)
			}
		}
	}
	return static
}
