package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/metadatalog/balancerstate"
)

// rates holds a broker's throttle rates by config name, exactly as they were written.
type rates map[string]string

// ratePrefix is the prefix of a rate that this package set. As in the replica lists, Kafka ignores the leading zero.
const ratePrefix = "0"

func (r rates) marked(key string) bool {
	return len(r[key]) > 1 && strings.HasPrefix(r[key], ratePrefix)
}

// ofBalancer reports whether the controller's balancer set a rate. The balancer removes its rates, and sets them again when it needs them.
func (r rates) ofBalancer(key string) bool { return balancerstate.OwnsRate(r[key]) }

// limit sets the throttle rate on the given brokers and on the brokers that already have a rate from this package.
func (c *throttler) limit(ctx context.Context, brokers map[int32]bool, bytesPerSecond int64) error {
	m, err := c.Metadata(ctx)
	if err != nil {
		return err
	}
	now := ratesOf(ctx, c.Cluster, m.Brokers.NodeIDs())
	wanted := map[int32]map[string]*string{}
	rate := ratePrefix + strconv.FormatInt(bytesPerSecond, 10)
	for _, b := range m.Brokers.NodeIDs() { // a dead broker has no traffic and cannot be reconfigured
		if brokers[b] || now[b].marked(leaderRate) || now[b].marked(followerRate) {
			wanted[b] = map[string]*string{leaderRate: &rate, followerRate: &rate}
		}
	}
	before, err := c.externalRates(ctx, now)
	if err != nil {
		return err
	}
	c.rates.remember(wanted, before)
	return alterRates(ctx, c.Cluster, wanted)
}

// externalRates returns the rates that were set neither by this package, nor by the balancer, nor for another tool's reassignments.
func (c *throttler) externalRates(ctx context.Context, now map[int32]rates) (map[int32]rates, error) {
	found := map[int32]rates{}
	for b, all := range now {
		for key, value := range all {
			if !all.marked(key) && !all.ofBalancer(key) {
				if found[b] == nil {
					found[b] = rates{}
				}
				found[b][key] = value
			}
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	moving, err := Moves(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	if throttled, err := c.noteThrottled(ctx, moving); throttled || err != nil {
		return nil, err
	}
	return found, nil
}

// restoreRates removes the reassignment rates and restores the previous rates that this throttler has saved.
func (c *throttler) restoreRates(ctx context.Context) error {
	set, foreign := c.rates.forget()
	return c.updateRates(ctx, func(broker int32, is rates, responded bool) map[string]*string {
		before, own := set[broker]
		changes := map[string]*string{}
		for _, key := range []string{leaderRate, followerRate} {
			if is.marked(key) || foreign && is[key] != "" && !is.ofBalancer(key) || !responded && own {
				changes[key] = nil
				if value, had := before[key]; had {
					changes[key] = &value
				}
			}
		}
		return changes
	})
}

// dropRates removes the rates of all live brokers, except those that the balancer set.
func (c *throttler) dropRates(ctx context.Context) error {
	c.rates.forget()
	return c.updateRates(ctx, func(_ int32, is rates, _ bool) map[string]*string {
		changes := map[string]*string{leaderRate: nil, followerRate: nil}
		maps.DeleteFunc(changes, func(key string, _ *string) bool { return is.ofBalancer(key) })
		return changes
	})
}

// updateRates reads the rates of the live brokers, and applies the changes that decide returns for each. A broker that did not respond has no rates.
func (c *throttler) updateRates(ctx context.Context, decide func(broker int32, is rates, responded bool) map[string]*string) error {
	m, err := c.Metadata(ctx)
	if err != nil {
		return err
	}
	now := ratesOf(ctx, c.Cluster, m.Brokers.NodeIDs())
	wanted := map[int32]map[string]*string{}
	for _, b := range m.Brokers.NodeIDs() {
		is, responded := now[b]
		if changes := decide(b, is, responded); len(changes) > 0 {
			wanted[b] = changes
		}
	}
	return alterRates(ctx, c.Cluster, wanted)
}

func everyBroker(int32) bool { return true }

// alterLiveRates applies the same changes to the selected brokers. It skips dead brokers, which must not prevent moving replicas off them.
func alterLiveRates(ctx context.Context, c *conn.Cluster, selected func(int32) bool, changes map[string]*string) error {
	m, err := c.Metadata(ctx)
	if err != nil {
		return err
	}
	wanted := map[int32]map[string]*string{}
	for _, b := range m.Brokers.NodeIDs() {
		if selected(b) {
			wanted[b] = changes
		}
	}
	return alterRates(ctx, c, wanted)
}

// describeRates calls each with the throttle rates of the brokers and their sources. It skips brokers that do not respond quickly.
func describeRates(ctx context.Context, c *conn.Cluster, brokers []int32, each func(broker int32, f kmsg.DescribeConfigsResponseResourceConfig)) {
	if len(brokers) == 0 {
		return
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	for _, b := range brokers {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(b)), ConfigNames: []string{leaderRate, followerRate},
		})
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.Access.Timeout, sizesTimeout))
	defer cancel()
	for _, shard := range c.Client.RequestSharded(ctx, req) {
		resp, ok := shard.Resp.(*kmsg.DescribeConfigsResponse)
		if shard.Err != nil || !ok {
			continue
		}
		for _, r := range resp.Resources {
			id, err := strconv.ParseInt(r.ResourceName, 10, 32)
			if err != nil || r.ErrorCode != 0 {
				continue
			}
			for _, f := range r.Configs {
				each(int32(id), f)
			}
		}
	}
}

// ratesOf returns the per-broker rates of each broker that responds.
func ratesOf(ctx context.Context, c *conn.Cluster, brokers []int32) map[int32]rates {
	found := map[int32]rates{}
	describeRates(ctx, c, brokers, func(b int32, f kmsg.DescribeConfigsResponseResourceConfig) {
		if found[b] == nil {
			found[b] = rates{}
		}
		for _, s := range f.ConfigSynonyms { // the top-level value may be normalized and lose the mark
			if s.Name == f.Name && s.Source == kmsg.ConfigSourceDynamicBrokerConfig {
				found[b][f.Name] = conn.OrEmpty(s.Value)
			}
		}
	})
	return found
}

// HasRates reports whether one of the brokers has a rate in effect.
//
// Unstable: HasRates is exported only for kvorum's own packages.
func HasRates(ctx context.Context, c *conn.Cluster, brokers []int32) bool {
	yes := false
	describeRates(ctx, c, brokers, func(_ int32, f kmsg.DescribeConfigsResponseResourceConfig) {
		yes = yes || f.Source != kmsg.ConfigSourceDefaultConfig
	})
	return yes
}

// alterRates sets the brokers' rates and removes those that are nil. It sends the requests concurrently, so that an unresponsive broker does not
// delay the others. It retries such a broker until the controller fences it, because a dead broker needs no rate.
func alterRates(ctx context.Context, c *conn.Cluster, wanted map[int32]map[string]*string) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	for len(wanted) > 0 {
		silent, err := sendRates(ctx, c, wanted)
		if err != nil {
			return err
		}
		if len(silent) == 0 || !clock.Sleep(ctx, 200*time.Millisecond) {
			return errors.Join(slices.Collect(maps.Values(silent))...)
		}
		m, err := c.Metadata(ctx)
		if err != nil {
			return errors.Join(append(slices.Collect(maps.Values(silent)), err)...)
		}
		maps.DeleteFunc(wanted, func(b int32, _ map[string]*string) bool {
			return silent[b] == nil || !slices.Contains(m.Brokers.NodeIDs(), b)
		})
	}
	return nil
}

// sendRates makes one attempt. It returns the errors of unresponsive brokers in silent, and rejections in err.
func sendRates(ctx context.Context, c *conn.Cluster, wanted map[int32]map[string]*string) (silent map[int32]error, err error) {
	silent = map[int32]error{}
	var all []error
	for _, shard := range c.Client.RequestSharded(ctx, ratesRequest(wanted)) {
		if shard.Err != nil {
			for _, r := range shard.Req.(*kmsg.IncrementalAlterConfigsRequest).Resources {
				id, _ := strconv.ParseInt(r.ResourceName, 10, 32) // ratesRequest formatted it
				silent[int32(id)] = fmt.Errorf("alter the throttle of broker %d: %w", id, shard.Err)
			}
			continue
		}
		for _, r := range shard.Resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				all = append(all, fmt.Errorf("alter the throttle of broker %s: %w", r.ResourceName, brokererror.WithMessage(err, conn.OrEmpty(r.ErrorMessage))))
			}
		}
	}
	return silent, errors.Join(all...)
}

func ratesRequest(wanted map[int32]map[string]*string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, b := range slices.Sorted(maps.Keys(wanted)) {
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(b))
		for _, key := range slices.Sorted(maps.Keys(wanted[b])) {
			f := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: wanted[b][key]}
			if f.Value == nil {
				f.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			r.Configs = append(r.Configs, f)
		}
		req.Resources = append(req.Resources, r)
	}
	return req
}
