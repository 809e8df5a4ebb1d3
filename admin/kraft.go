package admin

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/kraft"
	"kvorum/security/login"
)

// KRaft is a cluster whose controllers, Apache's or kvorum's, hold their metadata in a
// log of their own.
type KRaft struct {
	// Controllers are running controllers, HOST:PORT by commas.
	Controllers string
	// Bootstrap are brokers to ask, HOST:PORT by commas; "" asks those that the metadata
	// names, at a listener that speaks what Security does.
	Bootstrap string
	// Security is how brokers and controllers are reached that want TLS or a login; nil for
	// others. ControllerSecurity is that of the controllers where they have another way.
	Security, ControllerSecurity *login.Settings
	// Timeout bounds each request.
	Timeout time.Duration
	// ThroughBrokers, if not nil, reaches the quorum and its metadata log in place of Controllers.
	ThroughBrokers *Access
}

// quorum is the access to the quorum's state and its metadata log.
func (k *KRaft) quorum() Access {
	if k.ThroughBrokers != nil {
		return *k.ThroughBrokers
	}
	return k.controllers()
}

// controllers is the way to those that run.
func (k *KRaft) controllers() Access {
	return Access{Brokers: strings.Split(k.Controllers, ","), Timeout: k.Timeout, Security: cmp.Or(k.ControllerSecurity, k.Security)}
}

// Plan reads the running controllers' metadata and asks the brokers, changes nothing, and
// says what a move to kvorum's controllers will do and what stands in its way. What a
// broker does not answer is a finding of the plan.
func (k *KRaft) Plan(ctx context.Context) (*kraft.Plan, error) {
	quorum, err := k.quorum().Quorum(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	state, err := currentState(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	f := &kraft.Facts{ClusterID: quorum.ClusterID, Image: state.Image, KRaftVersion: state.KRaftVersion, ReadTime: time.Since(began)}
	f.Controllers = k.askVoters(ctx, quorum.Voters)
	var ids []kafka.BrokerID
	for b := range state.Image.Brokers() {
		ids = append(ids, b.ID)
	}
	f.Asked = askCluster(ctx, Access{Brokers: k.brokers(state.Image), Timeout: k.Timeout, Security: k.Security}, ids)
	return kraft.NewPlan(f), ctx.Err()
}

// Verify compares what a stopped controller's directory, or a .checkpoint, holds at its
// end with the metadata of the running controllers; it changes nothing.
func (k *KRaft) Verify(ctx context.Context, path string) (*kraft.Comparison, error) {
	metadata, err := OpenMetadata(path)
	if err != nil {
		return nil, err
	}
	defer metadata.Close() // only read
	if err := metadata.Complete(); err != nil {
		return nil, err
	}
	before, err := metadata.StateAt(EndOfLog)
	if err != nil {
		return nil, err
	}
	now, err := currentState(ctx, k.quorum())
	if err != nil {
		return nil, err
	}
	c := kraft.Compare(before.Image, now.Image, secretConfig)
	return &c, nil
}

// askVoters asks each controller what its server.properties has.
func (k *KRaft) askVoters(ctx context.Context, voters []QuorumReplica) []kraft.Controller {
	out := make([]kraft.Controller, len(voters))
	var asked sync.WaitGroup
	for i, v := range voters {
		out[i] = kraft.Controller{ID: v.ID, DirectoryID: v.DirectoryID, Address: v.Address}
		asked.Go(func() { out[i].Static, out[i].Err = k.fileOf(ctx, &v) })
	}
	asked.Wait()
	return out
}

// fileOf is what a controller says of its server.properties. Secrets are empty.
func (k *KRaft) fileOf(ctx context.Context, v *QuorumReplica) (map[string]string, error) {
	if v.Address == "" {
		return nil, errors.New("its address is not known")
	}
	req, way := brokerConfigsRequest(int32(v.ID)), k.controllers()
	req.IncludeSynonyms = true
	resp, err := ask[*kmsg.DescribeConfigsResponse](ctx, v.Address, k.Timeout, req, way.reach()...)
	if err != nil {
		return nil, errors.New(reason(err))
	}
	static := map[string]string{}
	for _, r := range resp.Resources {
		if err := refused(kerr.ErrorForCode(r.ErrorCode), text(r.ErrorMessage)); err != nil {
			return nil, err
		}
		for _, c := range r.Configs {
			for _, s := range c.ConfigSynonyms {
				if s.Name == c.Name && s.Source == kmsg.ConfigSourceStaticBrokerConfig {
					static[c.Name] = text(s.Value)
				}
			}
		}
	}
	return static, nil
}

// currentState is the metadata of running controllers, up to the end of what is committed.
func currentState(ctx context.Context, controllers Access) (*State, error) {
	dir, err := os.MkdirTemp("", "kvorum-metadata-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := controllers.FetchMetadata(ctx, dir); err != nil {
		return nil, err
	}
	metadata, err := OpenMetadata(dir)
	if err != nil {
		return nil, err
	}
	defer metadata.Close() // only read
	return metadata.StateAt(EndOfLog)
}

// brokers are where to begin to ask.
func (k *KRaft) brokers(im *image.Image) []string {
	if k.Bootstrap != "" {
		return strings.Split(k.Bootstrap, ",")
	}
	var out []string
	for b := range im.Brokers() {
		for _, e := range b.Endpoints {
			if at := e.At(); at.Security == spoken(k.Security) {
				out = append(out, at.String())
				break
			}
		}
	}
	return out
}
