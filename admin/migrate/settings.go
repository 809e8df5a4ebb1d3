package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/admin/metadata"
	"kvorum/admin/quorum"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/tokenproof"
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
	var proof tokenproof.Proof
	if source.UsesTokens() {
		state, err := metadata.CurrentState(ctx, k.quorum())
		if err != nil {
			return nil, err
		}
		proof = tokenProof(ctx, conn.Access{Brokers: k.brokers(state.Image), Timeout: k.Timeout, Security: k.Security}, source)
	}
	clusterID, controllers, err := controllerSettings(ctx, k.quorum(), proof)
	if err != nil {
		return nil, err
	}
	if clusterID != plan.ClusterID {
		return nil, fmt.Errorf("the plan is for cluster %s, but the controllers belong to cluster %s", plan.ClusterID, clusterID)
	}
	return migration.CompareSettings(source, controllers), nil
}

// VerifySettings compares the configs of the controllers with the configs of the brokers. A comparison that is not possible is a blocking finding.
func (m *Migration) VerifySettings(ctx context.Context) []migration.Finding {
	if m.Bootstrap != "" { // The status lists the brokers too, and unlike the metadata log it does not require CLUSTER_ACTION.
		if p, _, err := Progress(ctx, m.controllers()); err == nil && p.Active {
			return m.compareSettings(ctx, m.brokers(), slices.Concat(p.ZooKeeperMode, p.KRaftMode))
		}
	}
	im, err := m.latestImage(ctx, "")
	if err != nil {
		return settingsNotCompared(migration.Blocker, err)
	}
	return m.verifySettings(ctx, im)
}

// verifySettings finds the brokers in the controllers' image, because brokers in KRaft mode do not register in ZooKeeper.
func (m *Migration) verifySettings(ctx context.Context, im *image.Image) []migration.Finding {
	access := m.brokers()
	if m.Bootstrap == "" {
		access.Brokers = registeredAddresses(im, m.Security)
	}
	var registered []kafka.BrokerID
	for b := range im.Brokers() {
		registered = append(registered, b.ID)
	}
	return m.compareSettings(ctx, access, registered)
}

func (m *Migration) compareSettings(ctx context.Context, access conn.Access, registered []kafka.BrokerID) []migration.Finding {
	brokersCluster, facts, err := brokerConfigs(ctx, access, registered)
	if err != nil {
		return settingsNotCompared(migration.Blocker, err)
	}
	clusterID, controllers, err := controllerSettings(ctx, m.controllers(), tokenProof(ctx, access, facts.SettingsSource()))
	if err == nil && clusterID != brokersCluster {
		err = fmt.Errorf("the brokers belong to cluster %s, and the controllers to cluster %s", brokersCluster, clusterID)
	}
	if err != nil {
		return settingsNotCompared(migration.Blocker, err)
	}
	return facts.VerifySettings(controllers)
}

func settingsNotCompared(severity migration.Severity, reason error) []migration.Finding {
	return []migration.Finding{{Check: settings.CheckComplete, Severity: severity,
		Text: fmt.Sprintf("the configs of the brokers and the controllers were not compared: %v", reason),
		Do:   "run the command against the running cluster, with a profile that has the addresses and credentials of both"}}
}

// brokerConfigs queries the running brokers. Every other registered broker has an error.
func brokerConfigs(ctx context.Context, access conn.Access, registered []kafka.BrokerID) (clusterID string, facts migration.ClusterFacts, err error) {
	if len(access.Brokers) == 0 {
		return "", facts, fmt.Errorf("no broker has a listener with security protocol %s", conn.SecurityProtocolOf(access.Security))
	}
	c, err := conn.Connect(ctx, access)
	if err != nil {
		return "", facts, err
	}
	defer c.Close()
	within, cancel := c.Within(ctx)
	defer cancel()
	found, err := c.Admin.BrokerMetadata(within)
	if err != nil {
		return "", facts, fmt.Errorf("list brokers: %w", err)
	}
	running := found.Brokers.NodeIDs()
	if len(running) == 0 {
		return "", facts, errors.New("no broker is running")
	}
	for _, id := range running {
		within, cancel := c.Within(ctx)
		facts.Brokers = append(facts.Brokers, queryBroker(within, c.Client, kafka.BrokerID(id)))
		cancel()
	}
	for _, id := range registered {
		if !slices.Contains(running, int32(id)) {
			facts.Brokers = append(facts.Brokers, migration.BrokerFacts{ID: id, Err: errors.New("the broker is fenced, or lacks this client's listener")})
		}
	}
	return found.Cluster, facts, nil
}

// tokenProof returns the proof for any delegation token that the brokers describe. Without one it returns nil, and the secret is reported as not compared.
func tokenProof(ctx context.Context, brokers conn.Access, source settings.Source) tokenproof.Proof {
	if !source.UsesTokens() {
		return nil
	}
	for _, address := range brokers.Brokers {
		req := kmsg.NewPtrDescribeDelegationTokenRequest()
		resp, err := conn.Send[*kmsg.DescribeDelegationTokenResponse](ctx, address, brokers.Timeout, req, brokers.ConnectOptions()...)
		if err != nil {
			continue
		}
		if len(resp.TokenDetails) == 0 {
			break
		}
		return tokenproof.New(resp.TokenDetails[0].TokenID, resp.TokenDetails[0].HMAC)
	}
	return nil
}

// controllerSettings queries every voter, because each of them can become the active controller.
func controllerSettings(ctx context.Context, a conn.Access, proof tokenproof.Proof) (clusterID string, nodes []settings.Node, err error) {
	if a, err = a.Route(ctx, protocol.KeyDescribeMigration); err != nil {
		return "", nil, err
	}
	status, err := quorum.Describe(ctx, a)
	if err != nil {
		return "", nil, err
	}
	for _, c := range voterConfigs(ctx, a, status.Voters, proof) {
		nodes = append(nodes, c.Settings)
	}
	return status.ClusterID, nodes, nil
}

// voterConfigs fetches the configs of each controller. proof may be nil.
func voterConfigs(ctx context.Context, a conn.Access, voters []quorum.Replica, proof tokenproof.Proof) []kraft.Controller {
	out := make([]kraft.Controller, len(voters))
	var wg sync.WaitGroup
	for i, v := range voters {
		wg.Go(func() {
			c := &out[i]
			*c = kraft.Controller{ID: v.ID, DirectoryID: v.DirectoryID, Address: v.Address}
			entries, secret := combinedNodeEntries(ctx, a, v.ID), tokenproof.NotCompared
			if entries == nil {
				entries, secret, c.Err = voterEntries(ctx, a, &v, proof)
			}
			if c.Err != nil {
				c.Settings = settings.Node{ID: v.ID, Error: c.Err.Error()}
				return
			}
			c.Settings, c.Static = settings.NewNode(v.ID, entries), staticConfigs(entries)
			c.Settings.TokenSecret = secret
		})
	}
	wg.Wait()
	return out
}

// combinedNodeEntries queries a combined node on its broker listener, because an operator often has no access to the controller listener. Both roles read
// the same config file. It returns nil if the controller has to be queried directly.
func combinedNodeEntries(ctx context.Context, a conn.Access, id kafka.NodeID) []config.Entry {
	if !a.ThroughBrokers {
		return nil
	}
	c, err := conn.Connect(ctx, a)
	if err != nil {
		return nil
	}
	defer c.Close()
	ctx, cancel := c.Within(ctx)
	defer cancel()
	if found, err := c.Admin.BrokerMetadata(ctx); err != nil || !slices.Contains(found.Brokers.NodeIDs(), int32(id)) {
		return nil
	}
	entries, err := configEntries(configsRequest(id).RequestWith(ctx, c.Client))
	if err != nil || !strings.Contains(staticConfigs(entries)["process.roles"], "controller") { // A broker may have a controller's ID by mistake.
		return nil
	}
	return entries
}

// voterEntries queries one controller directly, because brokers do not forward DescribeConfigs. If the advertised address fails, it tries the addresses
// that the operator specified. A node rejects a request for the configs of another node.
func voterEntries(ctx context.Context, a conn.Access, v *quorum.Replica, proof tokenproof.Proof) ([]config.Entry, tokenproof.Result, error) {
	direct := a
	if a.ThroughBrokers {
		direct = conn.Access{Brokers: a.Controllers, Timeout: a.Timeout, Security: a.ControllerSecurity}
	}
	if v.Address != "" {
		others := slices.DeleteFunc(slices.Clone(direct.Brokers), func(address string) bool { return address == v.Address })
		direct.Brokers = append([]string{v.Address}, others...)
	}
	if len(direct.Brokers) == 0 {
		return nil, tokenproof.NotCompared, errors.New("the controller's address is unknown")
	}
	if a.ThroughBrokers && conn.SecurityProtocolOf(direct.Security) == kafka.Plaintext && direct.RejectsClient(ctx) {
		direct.Security = a.Security
	}
	var first error
	for _, address := range direct.Brokers {
		req := configsRequest(v.ID)
		proof.AddTo(req)
		resp, err := conn.Send[*kmsg.DescribeConfigsResponse](ctx, address, a.Timeout, req, direct.ConnectOptions()...)
		entries, err := configEntries(resp, err)
		if err == nil {
			return entries, tokenproof.ResultOf(resp), nil
		}
		first = cmp.Or(first, err)
	}
	return nil, tokenproof.NotCompared, first
}

func configsRequest(id kafka.NodeID) *kmsg.DescribeConfigsRequest {
	req := rawconfigs.BrokerConfigsRequest(int32(id))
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
		if err := brokererror.WithMessage(kerr.ErrorForCode(r.ErrorCode), conn.OrEmpty(r.ErrorMessage)); err != nil {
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
