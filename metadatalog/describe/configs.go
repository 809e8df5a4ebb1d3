package describe

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// The ACL resource types that have configs (ResourceType).
const (
	resourceTopic   int8 = 2
	resourceGroup   int8 = 3
	resourceCluster int8 = 4
)

// Node describes the node that handles a DescribeConfigs request.
type Node struct {
	ID int32
	// Layers holds the configs in effect on the node.
	Layers config.Layers
	// May reports whether the client is authorized to describe the configs of the given ACL resource.
	May func(resourceType int8, name string) bool

	// topicDefaults caches the entries that all topics without config overrides share.
	topicDefaults []config.Entry
	// unconfigured counts the described groups and subscriptions without config overrides.
	unconfigured int
	// described caches up to maxCached resources, because a request can list a resource again with other config names.
	described map[image.Resource][]config.Entry
}

// maxUnconfigured limits the groups and subscriptions without config overrides in one request. Any name has default configs, so the size of the
// cluster does not limit their descriptions.
const maxUnconfigured = 50_000

var errManyUnconfigured = errcode.New(errcode.InvalidRequest,
	"A request can describe at most %d groups and subscriptions that have only default configs. Send several requests.", maxUnconfigured)

// Configs handles DescribeConfigs (key 32, versions 1 to 4). It describes topics, client metrics and groups from the image. For nodes, it describes
// only the responding node and the cluster-wide defaults (ConfigHelper.describeConfigs).
func Configs(im *image.Image, node Node, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	res := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	res.Resources = slices.Grow(res.Resources, len(req.Resources))
	for i := range req.Resources {
		requested := &req.Resources[i]
		r := image.Resource{Type: image.ResourceType(requested.ResourceType), Name: requested.ResourceName}
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = requested.ResourceType, requested.ResourceName
		err := node.authorize(r)
		var entries []config.Entry
		if err == nil {
			entries, err = node.describeCached(im, r)
		}
		out.Configs = make([]kmsg.DescribeConfigsResponseResourceConfig, 0, min(cmp.Or(len(requested.ConfigNames), len(entries)), len(entries)))
		for j := range entries {
			if len(requested.ConfigNames) == 0 || slices.Contains(requested.ConfigNames, entries[j].Name) {
				out.Configs = append(out.Configs, describedConfig(req, &entries[j]))
			}
		}
		out.ErrorCode, out.ErrorMessage = Outcome(err)
		if out.ErrorMessage == nil {
			out.ErrorMessage = new(string) // empty rather than null, as in Apache Kafka
		}
		res.Resources = append(res.Resources, out)
	}
	return res
}

func (n *Node) authorize(r image.Resource) *errcode.Error {
	switch r.Type {
	case image.ResourceBroker, image.ResourceBrokerLogger, image.ResourceClientMetrics:
		if !n.May(resourceCluster, kafka.ClusterResource) {
			return &errcode.Error{Code: errcode.ClusterAuthorizationFailed, Message: errcode.ClusterAuthorizationFailed.Message()}
		}
	case image.ResourceTopic:
		if !n.May(resourceTopic, r.Name) {
			return &errcode.Error{Code: errcode.TopicAuthorizationFailed, Message: errcode.TopicAuthorizationFailed.Message()}
		}
	case image.ResourceGroup:
		if !n.May(resourceGroup, r.Name) {
			return &errcode.Error{Code: errcode.GroupAuthorizationFailed, Message: errcode.GroupAuthorizationFailed.Message()}
		}
	default:
		return errcode.New(errcode.InvalidRequest, "Unexpected resource type %d for resource %s", r.Type, r.Name)
	}
	return nil
}

const maxCached = 256

func (n *Node) describeCached(im *image.Image, r image.Resource) ([]config.Entry, *errcode.Error) {
	if (r.Type == image.ResourceGroup || r.Type == image.ResourceClientMetrics) && im.Config(r) == nil {
		if n.unconfigured++; n.unconfigured > maxUnconfigured {
			return nil, errManyUnconfigured
		}
	}
	if entries, found := n.described[r]; found {
		return entries, nil
	}
	if n.described == nil || len(n.described) == maxCached {
		n.described = map[image.Resource][]config.Entry{}
	}
	entries, err := n.describe(im, r)
	if err == nil {
		n.described[r] = entries
	}
	return entries, err
}

func (n *Node) describe(im *image.Image, r image.Resource) ([]config.Entry, *errcode.Error) {
	var values map[string]string
	if c := im.Config(r); c != nil {
		values = c.Values()
	}
	switch r.Type {
	case image.ResourceTopic:
		if err := TopicName(r.Name); err != nil {
			return nil, err
		}
		if im.TopicByName(r.Name) == nil {
			return nil, &errcode.Error{Code: errcode.UnknownTopicOrPartition}
		}
		if len(values) > 0 {
			return n.Layers.DescribeTopic(values), nil
		}
		if n.topicDefaults == nil {
			n.topicDefaults = n.Layers.DescribeTopic(nil)
		}
		return n.topicDefaults, nil
	case image.ResourceBroker:
		return n.describeNode(im, r)
	case image.ResourceClientMetrics:
		if r.Name == "" {
			return nil, errcode.New(errcode.InvalidRequest, "Client metrics subscription name must not be empty")
		}
		return config.DescribeClientMetrics(values), nil
	case image.ResourceGroup:
		if r.Name == "" {
			return nil, errcode.New(errcode.InvalidRequest, "Group name must not be empty")
		}
		return n.Layers.DescribeGroup(values), nil
	}
	// A kvorum node has no named loggers whose levels could be described.
	return nil, n.checkNodeID(r.Name, false)
}

func (n *Node) describeNode(im *image.Image, r image.Resource) ([]config.Entry, *errcode.Error) {
	if r.Name == "" {
		return config.DescribeCluster(n.Layers.Written(config.ScopeCluster)), nil
	}
	if err := n.checkNodeID(r.Name, true); err != nil {
		return nil, err
	}
	entries := n.Layers.DescribeBroker()
	for i := range entries {
		// Tools compare these defaults with the broker count or send them in CreateTopics, so each is the replication factor that a new topic would get.
		e := &entries[i]
		if (e.Name == "default.replication.factor" || e.Name == "offsets.topic.replication.factor") && e.Source == config.FromDefault {
			e.Value = new(strconv.Itoa(max(1, min(im.BrokerCount(), config.DefaultReplicas))))
			e.Synonyms = []config.Synonym{{Name: e.Name, Value: e.Value, Source: e.Source}}
		}
	}
	return entries, nil
}

// checkNodeID checks that name is this node's ID.
func (n *Node) checkNodeID(name string, orEmpty bool) *errcode.Error {
	id, bad := strconv.Atoi(name)
	own := int(n.ID)
	switch {
	case name == "":
		return errcode.New(errcode.InvalidRequest, "Broker id must not be empty")
	case bad != nil:
		return errcode.New(errcode.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
	case id != own && orEmpty:
		return errcode.New(errcode.InvalidRequest,
			"Unexpected broker id, expected %d or empty string, but received %s", own, name)
	case id != own:
		return errcode.New(errcode.InvalidRequest, "Unexpected broker id, expected %d but received %s", own, name)
	}
	return nil
}

func describedConfig(req *kmsg.DescribeConfigsRequest, e *config.Entry) kmsg.DescribeConfigsResponseResourceConfig {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Value, c.Source = e.Name, e.Value, kmsg.ConfigSource(e.Source)
	c.IsDefault = e.Source == config.FromDefault
	c.ReadOnly, c.IsSensitive, c.ConfigType = e.ReadOnly, e.Sensitive, kmsg.ConfigType(e.Type)
	if req.IncludeSynonyms {
		for _, s := range e.Synonyms {
			out := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			out.Name, out.Value, out.Source = s.Name, s.Value, kmsg.ConfigSource(s.Source)
			c.ConfigSynonyms = append(c.ConfigSynonyms, out)
		}
	}
	if req.IncludeDocumentation {
		c.Documentation = &e.Doc
	}
	return c
}
