package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/convert"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol"
	"kvorum/security/login"
)

// Migration is a cluster on ZooKeeper that shall leave it.
type Migration struct {
	// ZooKeeper is the brokers' zookeeper.connect, with the chroot if there is one.
	ZooKeeper string
	// Entrance is how this machine gets into a closed ZooKeeper. TLS and Digest, where they
	// are set, go before what it has.
	Entrance zk.Security
	TLS      *tls.Config
	Digest   string
	// Bootstrap are brokers to ask, HOST:PORT by commas; "" asks those that
	// ZooKeeper names.
	Bootstrap string
	// Controllers are the controllers that shall take over, HOST:PORT by commas; ""
	// leaves out what only they can tell.
	Controllers string
	// Security is how brokers and controllers are reached that want TLS or a login; nil for
	// others. ControllerSecurity is that of the controllers where they have another way.
	Security, ControllerSecurity *login.Settings
	// ControllerAccess, if not nil, replaces Controllers and ControllerSecurity. It may have ThroughBrokers.
	ControllerAccess *Access
	// ControllersSkipped, if not nil, makes the controllers optional for Plan: if they cannot be queried, Plan calls it
	// with the reason instead of reporting a blocker.
	ControllersSkipped func(error)
	// PasswordSecret is the brokers' password.encoder.secret, "" for none.
	PasswordSecret string
	// Timeout bounds the connection to ZooKeeper and each request to a broker.
	Timeout time.Duration
	// Progress, if not nil, is told how many nodes of ZooKeeper have been read.
	Progress func(nodes int)
}

// Plan reads ZooKeeper and asks the brokers, changes nothing, and says what a
// migration will do and what stands in its way. What a broker or controller does
// not answer is a finding of the plan; the error is for a ZooKeeper that cannot be
// read.
func (m *Migration) Plan(ctx context.Context) (*migration.Plan, error) {
	f := &migration.Facts{Connect: m.ZooKeeper, Secret: m.PasswordSecret != ""}
	tree, err := m.readZooKeeper(ctx, f)
	if err != nil {
		return nil, err
	}
	m.askBrokers(ctx, f)
	m.convert(f)
	if m.Controllers != "" || m.ControllerAccess != nil {
		f.Controllers = m.askControllers(ctx)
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

// controllers is the way to the controllers that shall take over.
func (m *Migration) controllers() Access {
	if m.ControllerAccess != nil {
		return *m.ControllerAccess
	}
	return Access{Brokers: strings.Split(m.Controllers, ","), Timeout: m.Timeout, Security: cmp.Or(m.ControllerSecurity, m.Security)}
}

func (m *Migration) openZooKeeper(ctx context.Context) (*zk.Client, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, m.Timeout, fmt.Errorf("no answer came within %v", m.Timeout))
	defer cancel()
	entrance := m.Entrance
	if m.TLS != nil {
		entrance.TLS = func(host string) *tls.Config {
			c := m.TLS.Clone()
			c.ServerName = cmp.Or(c.ServerName, host)
			return c
		}
	}
	entrance.Digest = cmp.Or(m.Digest, entrance.Digest)
	return zk.Open(ctx, zk.Config{Connect: m.ZooKeeper, Security: entrance})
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
		if n, _ := tree.Get(path); len(n.Data) > zk.DefaultNode {
			f.Large = append(f.Large, fmt.Sprintf("%s (%d bytes)", path, len(n.Data)))
		}
	}
	return tree, nil
}

// onlyInLog is what the running controllers' metadata has and ZooKeeper cannot hold, or did
// not take.
func (m *Migration) onlyInLog(ctx context.Context, tree *znode.Tree) ([]string, error) {
	state, err := currentState(ctx, m.controllers())
	if err != nil {
		return nil, err
	}
	return mirror.Unheld(tree, state.Image, m.PasswordSecret), nil
}

// convert makes the records of the copy, and keeps only what they tell.
func (m *Migration) convert(f *migration.Facts) {
	mv, ok := migration.MetadataVersion(f.Brokers)
	if !ok {
		mv = image.MV39IV0 // the protocol is a finding of its own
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

// askBrokers asks every broker that ZooKeeper has for its configuration, and the
// transaction coordinators for their transactions.
func (m *Migration) askBrokers(ctx context.Context, f *migration.Facts) {
	var ids []kafka.BrokerID
	for _, b := range f.Snapshot.Brokers {
		ids = append(ids, b.ID)
	}
	a := m.brokers()
	if m.Bootstrap == "" {
		a.Brokers = listening(f.Snapshot, spoken(m.Security))
	}
	f.Asked = askCluster(ctx, a, ids)
}

// askCluster asks brokers for what is not in their metadata; what they do not answer is
// said in its place. The way's timeout bounds each request, and three times as long all of them.
func askCluster(ctx context.Context, way Access, ids []kafka.BrokerID) migration.Asked {
	fail := func(err error) (a migration.Asked) {
		for _, id := range ids {
			a.Brokers = append(a.Brokers, migration.BrokerFacts{ID: id, Err: err})
		}
		return a
	}
	if len(way.Brokers) == 0 {
		return fail(fmt.Errorf("no broker has a listener that speaks %s: name a way to log in to another", spoken(way.Security)))
	}
	client, err := kgo.NewClient(way.options(kgo.RequestTimeoutOverhead(way.Timeout))...)
	if err != nil {
		return fail(err)
	}
	defer client.Close()
	asked, cancel := context.WithTimeout(ctx, 3*way.Timeout)
	defer cancel()
	adm := kadm.NewClient(client)
	versions, versionsErr := adm.ApiVersions(asked)
	var a migration.Asked
	for _, id := range ids {
		facts := askBroker(asked, adm, id)
		if v, ok := versions[int32(id)]; ok && versionsErr == nil {
			facts.Version = v.VersionGuess()
		}
		a.Brokers = append(a.Brokers, facts)
	}
	a.Formats = askFormats(asked, client)
	a.Clients = askClients(asked, client, ids)
	return a
}

// spoken is what brokers speak on the listeners for which a way to log in is.
func spoken(s *login.Settings) kafka.SecurityProtocol {
	switch encrypted, known := s.TLS("") != nil, s.SASL() != nil; {
	case encrypted && known:
		return kafka.SASLSSL
	case encrypted:
		return kafka.SSL
	case known:
		return kafka.SASLPlaintext
	}
	return kafka.Plaintext
}

// listening are the brokers' listeners that speak a protocol, the first of each.
func listening(s *znode.Snapshot, protocol kafka.SecurityProtocol) []string {
	var out []string
	for _, b := range s.Brokers {
		if i := slices.IndexFunc(b.Endpoints, func(e znode.Endpoint) bool { return e.Protocol == protocol.String() }); i >= 0 {
			out = append(out, net.JoinHostPort(b.Endpoints[i].Host, strconv.Itoa(int(b.Endpoints[i].Port))))
		}
	}
	return out
}

func askBroker(ctx context.Context, adm *kadm.Client, id kafka.BrokerID) migration.BrokerFacts {
	f := migration.BrokerFacts{ID: id, Configs: map[string]string{}, Static: map[string]string{}, Hidden: map[string]bool{}}
	all, err := adm.DescribeBrokerConfigs(ctx, int32(id))
	if err != nil {
		f.Err = err
		return f
	}
	for _, r := range all {
		if r.Err != nil {
			f.Err = r.Err
			return f
		}
		for _, c := range r.Configs {
			f.Configs[c.Key] = c.MaybeValue()
			static := c.Source == kmsg.ConfigSourceStaticBrokerConfig
			for _, s := range c.Synonyms {
				static = static || s.Source == kmsg.ConfigSourceStaticBrokerConfig
			}
			if static {
				f.Static[c.Key] = c.MaybeValue()
				key, known := config.Lookup(config.ScopeNode, c.Key)
				f.Hidden[c.Key] = c.Value == nil && known && !key.Sensitive()
			}
		}
	}
	return f
}

func (m *Migration) askControllers(ctx context.Context) *migration.ControllerFacts {
	a, err := m.controllers().route(ctx, protocol.KeyDescribeMigration)
	if err != nil {
		return &migration.ControllerFacts{Err: err}
	}
	quorum, cluster, err := a.DescribeQuorum(ctx, !a.ThroughBrokers)
	if err != nil {
		return &migration.ControllerFacts{Err: err}
	}
	found := &quorum.Topics[0].Partitions[0]
	return &migration.ControllerFacts{ClusterID: cluster.ClusterID, Active: kafka.NodeID(found.LeaderID), Voters: len(found.CurrentVoters)}
}
