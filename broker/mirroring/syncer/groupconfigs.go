package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/aging"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

// groupConfigsAge is how long periodic passes reuse the source's group configs. They rarely change, the source returns about 1 KB for each group, and
// it logs each denial.
const groupConfigsAge = time.Minute

var errConfigsDenied = errors.New("the source does not allow DESCRIBE_CONFIGS on the group; grant it to the mirror's principal")

// groupConfigs holds the configs that are set on a source group. values is nil if they are unknown, and err is why some or all cannot be copied.
type groupConfigs struct {
	values map[string]string
	err    error
}

// groupConfigCache holds what the source has reported since readAt.
type groupConfigCache struct {
	readAt  time.Time
	byGroup map[string]groupConfigs
	// configured lists the groups that have configs. They include groups that have never run, and that ListGroups therefore omits.
	configured []string
}

// doSince sends a request if the source supports version 1 of another request, and otherwise returns link.ErrNoVersion.
func (r *remote) doSince(ctx context.Context, indicator, req kmsg.Request) (resp kmsg.Response, err error) {
	err = r.withAny(ctx, r.brokers, func(conn *link.Conn) error {
		if version, ok := conn.HighestVersion(indicator); !ok || version < 1 {
			return link.ErrNoVersion
		}
		resp, err = send(ctx, conn, req)
		return err
	})
	return resp, err
}

// expireGroupConfigs empties the cache if it is old or a client depends on this pass, and lists the selected groups that have configs. The source lists
// them only with DESCRIBE_CONFIGS on the cluster, which a mirror does not require.
func (p *pass) expireGroupConfigs(ctx context.Context, selects func(string) bool) error {
	cache := &p.remote.groupConfigs
	if p.request == nil && p.started.Sub(cache.readAt) < aging.Scale(groupConfigsAge) {
		return nil
	}
	*cache = groupConfigCache{readAt: p.started}
	req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(image.ResourceGroup)}}
	body, err := p.remote.doSince(ctx, req, req)
	if err == nil {
		err = errcode.Code(body.(*kmsg.ListConfigResourcesResponse).ErrorCode).Err()
	}
	if code := errcode.CodeOf(err); errors.Is(err, link.ErrNoVersion) || code == errcode.ClusterAuthorizationFailed || code == errcode.UnsupportedVersion {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the source's groups that have configs: %w", p.remote.cluster.Redact(err))
	}
	for _, r := range body.(*kmsg.ListConfigResourcesResponse).ConfigResources {
		if core.Recordable(r.Name) && selects(r.Name) && len(cache.configured) < maxGroups {
			cache.configured = append(cache.configured, r.Name)
		}
	}
	return nil
}

// readGroupConfigs sets the configs of each group.
func (r *remote) readGroupConfigs(ctx context.Context, groups []*group) {
	cached := r.groupConfigs.byGroup
	unread := slices.DeleteFunc(slices.Clone(groups), func(g *group) (found bool) {
		g.configs, found = cached[g.name]
		return found
	})
	for chunk := range slices.Chunk(unread, configsPerRequest) {
		req, byName := kmsg.NewPtrDescribeConfigsRequest(), indexGroups(chunk)
		for _, g := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.name})
		}
		// Apache Kafka 4.0 added both group configs and version 1 of this request. An earlier source may disconnect if it does not know a resource type.
		body, err := r.doSince(ctx, kmsg.NewPtrConsumerGroupHeartbeatRequest(), req)
		for _, g := range chunk {
			if g.configs.err = r.cluster.Redact(cmp.Or(err, errOmitted)); errors.Is(err, link.ErrNoVersion) {
				g.configs = groupConfigs{values: map[string]string{}}
			}
		}
		if err != nil {
			continue
		}
		for _, resource := range body.(*kmsg.DescribeConfigsResponse).Resources {
			if g := byName[resource.ResourceName]; g != nil {
				g.configs = describedConfigs(resource)
			}
		}
	}
	r.groupConfigs.byGroup = make(map[string]groupConfigs, len(groups))
	for _, g := range groups {
		if g.configs.values != nil || errors.Is(g.configs.err, errConfigsDenied) {
			r.groupConfigs.byGroup[g.name] = g.configs
		}
	}
}

func describedConfigs(resource kmsg.DescribeConfigsResponseResource) groupConfigs {
	switch code := errcode.Code(resource.ErrorCode); code {
	case errcode.None, errcode.InvalidRequest: // A source without group configs rejects the resource type.
	case errcode.GroupAuthorizationFailed:
		return groupConfigs{err: errConfigsDenied}
	default:
		return groupConfigs{err: code.Err()}
	}
	set := map[string]string{}
	for _, c := range resource.Configs {
		if c.Value != nil && c.Source == kmsg.ConfigSourceGroupConfig {
			set[c.Name] = *c.Value
		}
	}
	values, unsupported := core.SupportedGroupConfigs(set)
	if unsupported != "" {
		return groupConfigs{values, fmt.Errorf("kvorum does not support %s", unsupported)}
	}
	return groupConfigs{values: values}
}

// lacksConfigs reports whether configs that may affect the group are not copied.
func (g *group) lacksConfigs() bool {
	return g.configs.err != nil && (g.configs.values != nil || g.usesConfigs)
}

func reportGroupConfigs(groups []*group, findings *core.Findings) {
	for kind, lacking := range map[mirror.FindingKind]bool{mirror.GroupConfigsNotCopied: true, mirror.GroupConfigsUnread: false} {
		causes := map[string]error{}
		for _, g := range groups {
			if g.configs.err != nil && g.lacksConfigs() == lacking {
				causes[g.name] = g.configs.err
			}
		}
		if names := slices.Sorted(maps.Keys(causes)); len(names) > 0 {
			findings.Add(kind, "", "The configs of these groups are not copied: %s. The error for %.200q is: %v.", core.QuoteAll(names), names[0], causes[names[0]])
		}
	}
}

func localGroupConfigs(im *image.Image, name string) map[string]string {
	if stored := im.Config(image.Resource{Type: image.ResourceGroup, Name: name}); stored != nil {
		return stored.Values()
	}
	return nil
}

// copyGroupConfigs writes the configs that have changed at the source. It stores the source's values only afterward, so that a failed change is retried.
func (p *pass) copyGroupConfigs(ctx context.Context, copies []*groupCopy) error {
	im := p.syncer.view().image
	var updated []mirror.GroupEntry
	var groups []*group
	for _, c := range copies {
		g, entry := c.source, p.entries[c.source.name]
		if groups = append(groups, g); g.configs.values == nil || c.deferred {
			continue
		}
		var err error
		if changes := core.PlanGroupConfigs(g.configs.values, entry.Configs, localGroupConfigs(im, g.name)); len(changes) > 0 {
			if err = errNotOwned; c.owned {
				err = p.alterGroupConfigs(ctx, g.name, changes)
			}
		}
		if g.configs.err = cmp.Or(err, g.configs.err); err == nil && c.owned && !maps.Equal(entry.Configs, g.configs.values) {
			entry.Configs = g.configs.values
			updated = append(updated, entry)
		}
	}
	for _, c := range copies {
		if c.source.lacksConfigs() && c.status.Skipped == "" {
			c.status.Skipped = fmt.Sprintf("its configs are missing here: %v", c.source.configs.err)
		}
	}
	reportGroupConfigs(groups, &p.findings)
	return p.storeEntries(ctx, updated, nil)
}

func (p *pass) alterGroupConfigs(ctx context.Context, name string, changes map[string]*string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name}
	for key, value := range changes {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: value}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, change)
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	body, err := p.cfg.Controller(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	if err != nil {
		return err
	}
	for _, result := range body.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if err := rpc.Error(result.ErrorCode, result.ErrorMessage); errcode.CodeOf(err) == errcode.GroupAuthorizationFailed {
			return errors.New("this cluster does not allow ALTER_CONFIGS on the group; grant it to the principal of its brokers")
		} else if err != nil {
			return fmt.Errorf("this cluster's controller rejected them: %q", explainLocal(err).Error())
		}
	}
	return nil
}
