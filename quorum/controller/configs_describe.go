package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/tokenproof"
)

// createdConfigs returns the configs of a new topic as CreateTopics v5 and later reports them (KIP-525): every config, sorted by name, with its
// source.
func createdConfigs(layers config.Layers, values map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	entries := layers.DescribeTopic(values)
	out := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(entries))
	for _, e := range entries {
		kv := kmsg.NewCreateTopicsResponseTopicConfig()
		value, source := layers.Topic(values, e.Name)
		if e.Name == minISRKey && config.IsStoredDefault(values[minISRKey]) {
			source = config.FromDefault
		}
		kv.Name, kv.Source, kv.IsSensitive = e.Name, int8(source), e.Sensitive
		if !e.Sensitive {
			text := value.String()
			kv.Value = &text
		}
		out = append(out, kv)
	}
	slices.SortFunc(out, func(a, b kmsg.CreateTopicsResponseTopicConfig) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return out
}

// DescribeConfigs serves a DescribeConfigs request (key 32, versions 1 to 4) on a controller. It describes topics, client metrics and groups from the
// metadata image. For broker resources it describes only this node and the cluster-wide default.
func DescribeConfigs(in Input, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	res := describe.Configs(in.Image, describe.Node{
		ID: int32(in.Settings.NodeID), Layers: in.layers(),
		May: func(resourceType int8, name string) bool {
			return in.Caller.authorized(opDescribeConfigs, resourceType, name)
		},
	}, req)
	if proof := tokenproof.Requested(req); proof != nil && in.Caller.authorizeCluster(opDescribeConfigs) == nil {
		proof.Respond(res, in.Settings.DelegationTokenSecret)
	}
	return res
}
