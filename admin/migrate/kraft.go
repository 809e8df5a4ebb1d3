package migrate

import (
	"cmp"
	"context"
	"strings"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/metadata"
	"kvorum/admin/quorum"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/kraft"
	"kvorum/security/login"
)

// KRaft holds the settings for reaching a cluster with a KRaft quorum of Apache Kafka or kvorum controllers.
type KRaft struct {
	// Controllers is a comma-separated list of running controllers, as HOST:PORT.
	Controllers string
	// Bootstrap is a comma-separated list of brokers, as HOST:PORT. If it is empty, the brokers in the metadata are used, at a listener whose protocol
	// matches Security.
	Bootstrap string
	// Security holds the TLS and SASL settings; nil means plaintext without authentication. ControllerSecurity, if set, overrides it for the
	// controllers.
	Security, ControllerSecurity *login.Settings
	// Timeout limits each request.
	Timeout time.Duration
	// ThroughBrokers, if not nil, reaches the quorum and its metadata log in place of Controllers.
	ThroughBrokers connection.Access
}

// quorum returns the access to the quorum's state and its metadata log.
func (k *KRaft) quorum() conn.Access {
	if k.ThroughBrokers != nil {
		return k.ThroughBrokers.Internal()
	}
	return k.controllers()
}

// controllers returns direct access to the running controllers.
func (k *KRaft) controllers() conn.Access {
	return conn.Access{Brokers: strings.Split(k.Controllers, ","), Timeout: k.Timeout, Security: cmp.Or(k.ControllerSecurity, k.Security)}
}

// Plan reports what a migration to kvorum controllers will do and what blocks it. It reads the metadata from the running controllers and queries the
// brokers, and it changes nothing. A failed broker request becomes a finding in the plan.
func (k *KRaft) Plan(ctx context.Context) (*kraft.Plan, error) {
	quorum, err := quorum.Describe(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	start := time.Now()
	state, err := metadata.CurrentState(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	f := &kraft.Facts{ClusterID: quorum.ClusterID, Image: state.Image, KRaftVersion: state.KRaftVersion, ReadTime: time.Since(start)}
	f.Controllers = voterConfigs(ctx, k.quorum(), quorum.Voters, nil)
	var ids []kafka.BrokerID
	for b := range state.Image.Brokers() {
		ids = append(ids, b.ID)
	}
	var topics []string
	for t := range state.Image.Topics() {
		topics = append(topics, t.Name)
	}
	f.ClusterFacts = queryCluster(ctx, conn.Access{Brokers: k.brokers(state.Image), Timeout: k.Timeout, Security: k.Security}, ids, topics)
	return kraft.NewPlan(f), ctx.Err()
}

// Verify compares the final state in a stopped controller's directory, or in a .checkpoint file, with the metadata of the running controllers. It
// changes nothing.
func (k *KRaft) Verify(ctx context.Context, path string) (*kraft.Comparison, error) {
	log, err := metadata.Open(path)
	if err != nil {
		return nil, err
	}
	defer log.Close() // opened read-only
	if err := log.Complete(); err != nil {
		return nil, err
	}
	before, err := log.StateAt(metadata.EndOfLog)
	if err != nil {
		return nil, err
	}
	now, err := metadata.CurrentState(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	c := kraft.Compare(before.Image, now.Image, metadata.IsSecretConfig)
	return &c, nil
}

// brokers returns the bootstrap addresses.
func (k *KRaft) brokers(im *image.Image) []string {
	if k.Bootstrap != "" {
		return strings.Split(k.Bootstrap, ",")
	}
	return registeredAddresses(im, k.Security)
}

// registeredAddresses returns the address of each broker's first listener that matches the client's security protocol.
func registeredAddresses(im *image.Image, security *login.Settings) []string {
	var out []string
	for b := range im.Brokers() {
		for _, e := range b.Endpoints {
			if at := e.At(); at.Security == conn.SecurityProtocolOf(security) {
				out = append(out, at.String())
				break
			}
		}
	}
	return out
}
