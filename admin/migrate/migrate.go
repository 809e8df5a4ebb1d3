package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/metadata"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/convert"
	"kvorum/migration/mirror"
	"kvorum/migration/settings"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol"
	"kvorum/security/login"
)

// Migration holds the settings for migrating a cluster from ZooKeeper to KRaft.
type Migration struct {
	// ZooKeeper is the brokers' zookeeper.connect, with the chroot if there is one.
	ZooKeeper string
	// Entrance holds the security settings for connecting to ZooKeeper. TLS and Digest, if set, override the corresponding settings in it.
	Entrance zk.Security
	TLS      *tls.Config
	Digest   string
	// Bootstrap is a comma-separated list of brokers, as HOST:PORT. If it is empty, the brokers registered in ZooKeeper are used.
	Bootstrap string
	// Controllers is a comma-separated list of the target controllers, as HOST:PORT. If it is empty, the checks that need the controllers are skipped.
	Controllers string
	// Security holds the TLS and SASL settings; nil means plaintext without authentication. ControllerSecurity, if set, overrides it for the
	// controllers.
	Security, ControllerSecurity *login.Settings
	// ControllerAccess, if not nil, replaces Controllers and ControllerSecurity. It may have ThroughBrokers.
	ControllerAccess connection.Access
	// ControllersSkipped, if not nil, makes the controllers optional for Plan: if they cannot be queried, Plan calls it
	// with the reason instead of reporting a blocker.
	ControllersSkipped func(error)
	// PasswordSecret is the brokers' password.encoder.secret, or "" if they have none.
	PasswordSecret string
	// PasswordCipher is the brokers' password.encoder.cipher.algorithm. If it is "", Restore keeps the cipher of each broker's stored passwords.
	PasswordCipher string
	// Timeout limits connecting to ZooKeeper and each request to a broker.
	Timeout time.Duration
	// Progress, if not nil, is called with the number of znodes read so far.
	Progress func(nodes int)
}

// Plan reports what a migration will do and what blocks it. It reads ZooKeeper and queries the brokers, and it changes nothing. A failed request to a
// broker or controller becomes a finding in the plan. Plan returns an error only if ZooKeeper cannot be read or ctx ends.
func (m *Migration) Plan(ctx context.Context) (*migration.Plan, error) {
	f := &migration.Facts{Connect: m.ZooKeeper, Secret: m.PasswordSecret != ""}
	tree, err := m.readZooKeeper(ctx, f)
	if err != nil {
		return nil, err
	}
	m.queryBrokers(ctx, f)
	m.convert(f)
	if m.Controllers != "" || m.ControllerAccess != nil {
		f.Controllers = m.queryControllers(ctx)
		if f.Controllers.Err == nil {
			proof := tokenProof(ctx, m.brokersIn(f.Snapshot), f.SettingsSource())
			_, f.Controllers.Settings, f.Controllers.Err = controllerSettings(ctx, m.controllers(), proof)
		}
		if v := f.Snapshot.Migration; v != nil && v.Value.Copied() && f.Controllers.Err == nil {
			f.Controllers.OnlyInLog, f.Controllers.Err = m.onlyInLog(ctx, tree)
		}
		if f.Controllers.Err != nil && m.ControllersSkipped != nil {
			m.ControllersSkipped(f.Controllers.Err)
			f.Controllers = nil
		}
	}
	return migration.NewPlan(f), ctx.Err()
}

// controllers returns the access to the target controllers.
func (m *Migration) controllers() conn.Access {
	if m.ControllerAccess != nil {
		return m.ControllerAccess.Internal()
	}
	return conn.Access{Brokers: strings.Split(m.Controllers, ","), Timeout: m.Timeout, Security: cmp.Or(m.ControllerSecurity, m.Security)}
}

func (m *Migration) openZooKeeper(ctx context.Context) (*zk.Client, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, m.Timeout, fmt.Errorf("timed out after %v", m.Timeout))
	defer cancel()
	security := m.Entrance
	if m.TLS != nil {
		security.TLS = func(host string) *tls.Config {
			c := m.TLS.Clone()
			c.ServerName = cmp.Or(c.ServerName, host)
			return c
		}
	}
	security.Digest = cmp.Or(m.Digest, security.Digest)
	return zk.Open(ctx, zk.Config{Connect: m.ZooKeeper, Security: security})
}

func (m *Migration) readZooKeeper(ctx context.Context, f *migration.Facts) (*znode.Tree, error) {
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	start := time.Now()
	tree, err := z.Read(ctx, m.Progress)
	if err != nil {
		return nil, err
	}
	f.ReadTime, f.Nodes, f.Snapshot = time.Since(start), tree.Len(), znode.Decode(tree)
	for _, path := range tree.Paths() {
		if n, _ := tree.Get(path); len(n.Data) > zk.DefaultMaxNodeBytes {
			f.Large = append(f.Large, fmt.Sprintf("%s (%d bytes)", path, len(n.Data)))
		}
	}
	return tree, nil
}

// onlyInLog returns the metadata on the running controllers that ZooKeeper cannot store or has rejected.
func (m *Migration) onlyInLog(ctx context.Context, tree *znode.Tree) ([]string, error) {
	state, err := metadata.CurrentState(ctx, m.controllers())
	if err != nil {
		return nil, err
	}
	return mirror.Unmirrored(tree, state.Image, m.PasswordSecret), nil
}

// convert generates the records that the migration would write, and keeps only their count and the conversion problems.
func (m *Migration) convert(f *migration.Facts) {
	mv, ok := migration.MetadataVersion(f.Brokers)
	if !ok {
		mv = image.MV39IV0 // a separate finding reports the protocol version
	}
	records, problems := convert.Records(f.Snapshot, convert.Options{MetadataVersion: mv, Secret: m.PasswordSecret, NewID: randomID})
	f.Records, f.Conversion = len(records), problems
}

func randomID() kafka.UUID {
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		panic(err) // crypto/rand does not fail
	}
	return id
}

// queryBrokers collects the configs, record formats and client information of every broker registered in ZooKeeper.
func (m *Migration) queryBrokers(ctx context.Context, f *migration.Facts) {
	var ids []kafka.BrokerID
	for _, b := range f.Snapshot.Brokers {
		ids = append(ids, b.ID)
	}
	a := m.brokersIn(f.Snapshot)
	var topics []string
	for i := range f.Snapshot.Topics {
		topics = append(topics, f.Snapshot.Topics[i].Name)
	}
	f.ClusterFacts = queryCluster(ctx, a, ids, topics)
	if len(a.Brokers) > 0 && !f.Snapshot.Claimed() { // Without an address, every broker is already a blocker.
		f.Replicas = m.queryReplicas(ctx, a, f.Snapshot)
	}
}

// brokersIn returns the access to the brokers in Bootstrap, or else to the brokers that are registered in ZooKeeper.
func (m *Migration) brokersIn(s *znode.Snapshot) conn.Access {
	a := m.brokers()
	if m.Bootstrap == "" {
		a.Brokers = listenerAddresses(s, conn.SecurityProtocolOf(m.Security))
	}
	return a
}

// queryCluster queries the brokers for facts that are not in the metadata. A failed request is recorded in place of its result. access.Timeout limits
// each request, and three times that limits each group of requests. The topics are requested by name, because a broker omits unauthorized topics from a list.
func queryCluster(ctx context.Context, access conn.Access, ids []kafka.BrokerID, topics []string) migration.ClusterFacts {
	fail := func(err error) (a migration.ClusterFacts) {
		for _, id := range ids {
			a.Brokers = append(a.Brokers, migration.BrokerFacts{ID: id, Err: err})
		}
		return a
	}
	if len(access.Brokers) == 0 {
		return fail(fmt.Errorf("no broker has a listener with security protocol %s: specify the client settings for another listener",
			conn.SecurityProtocolOf(access.Security)))
	}
	client, err := kgo.NewClient(access.Options(kgo.RequestTimeoutOverhead(access.Timeout), kgo.MetadataMinAge(250*time.Millisecond))...)
	if err != nil {
		return fail(err)
	}
	defer client.Close()
	limited, cancel := context.WithTimeout(ctx, 3*access.Timeout)
	defer cancel()
	adm := kadm.NewClient(client)
	versions, versionsErr := adm.ApiVersions(limited)
	var a migration.ClusterFacts
	for _, id := range ids {
		facts := queryBroker(limited, client, id)
		if v, ok := versions[int32(id)]; ok && versionsErr == nil && v.Err == nil {
			facts.Version = v.VersionGuess()
		} else {
			facts.Err = cmp.Or(facts.Err, versionsErr, v.Err, errors.New("the broker is missing from the cluster's metadata"))
		}
		a.Brokers = append(a.Brokers, facts)
	}
	if a.UsesTieredStorage() {
		a.Catalog = queryCatalog(limited, adm)
	}
	a.Formats = queryFormats(ctx, client, topics, 3*access.Timeout)
	a.Clients.Err = retry(ctx, 3*access.Timeout, func(ctx context.Context) error {
		a.Clients = queryClients(ctx, client, ids)
		return a.Clients.Err
	})
	return a
}

// retry tries a query up to four times within timeout, so that a leader election or a slow remote read does not block the migration.
func retry(ctx context.Context, timeout time.Duration, query func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		if err := query(ctx); err == nil || attempt == 4 || !clock.Sleep(ctx, 500*time.Millisecond) {
			return err
		}
	}
}

// listenerAddresses returns the address of each broker's first listener with the given protocol.
func listenerAddresses(s *znode.Snapshot, protocol kafka.SecurityProtocol) []string {
	var out []string
	for _, b := range s.Brokers {
		if i := slices.IndexFunc(b.Endpoints, func(e znode.Endpoint) bool { return e.Protocol == protocol.String() }); i >= 0 {
			out = append(out, net.JoinHostPort(b.Endpoints[i].Host, strconv.Itoa(int(b.Endpoints[i].Port))))
		}
	}
	return out
}

func queryBroker(ctx context.Context, client *kgo.Client, id kafka.BrokerID) migration.BrokerFacts {
	f := migration.BrokerFacts{ID: id, Configs: map[string]string{}, Static: map[string]string{}, Dynamic: map[string]string{}, Hidden: map[string]bool{}}
	entries, err := configEntries(configsRequest(kafka.NodeID(id)).RequestWith(ctx, client))
	if err != nil {
		f.Err = err
		return f
	}
	f.Settings = settings.NewNode(kafka.NodeID(id), entries)
	for _, e := range entries {
		value := conn.OrEmpty(e.Value)
		f.Configs[e.Name] = value
		if e.Source == config.FromStatic || slices.ContainsFunc(e.Synonyms, func(s config.Synonym) bool { return s.Source == config.FromStatic }) {
			f.Static[e.Name] = value
			key, known := config.Lookup(config.ScopeNode, e.Name)
			f.Hidden[e.Name] = e.Value == nil && known && !key.Sensitive()
		}
		if e.Source == config.FromBroker || e.Source == config.FromCluster {
			f.Dynamic[e.Name] = value
			for _, s := range slices.Backward(e.Synonyms) { // only the synonyms have the overridden static value
				if s.Source == config.FromStatic && strings.HasSuffix(e.Name, s.Name) {
					f.Static[e.Name] = conn.OrEmpty(s.Value)
				}
			}
		}
	}
	return f
}

func (m *Migration) queryControllers(ctx context.Context) *migration.ControllerFacts {
	a, err := m.controllers().Route(ctx, protocol.KeyDescribeMigration)
	if err != nil {
		return &migration.ControllerFacts{Err: err}
	}
	quorum, cluster, err := a.DescribeQuorum(ctx, !a.ThroughBrokers)
	if err != nil {
		return &migration.ControllerFacts{Err: err}
	}
	found := &quorum.Topics[0].Partitions[0]
	var ids []kafka.NodeID
	for _, v := range found.CurrentVoters {
		ids = append(ids, kafka.NodeID(v.ReplicaID))
	}
	if !a.ThroughBrokers { // The response lists the registered controllers, including observers.
		for _, c := range cluster.Brokers {
			ids = append(ids, kafka.NodeID(c.NodeID))
		}
	}
	return &migration.ControllerFacts{IDs: ids, ClusterID: cluster.ClusterID, Active: kafka.NodeID(found.LeaderID), Voters: len(found.CurrentVoters)}
}
