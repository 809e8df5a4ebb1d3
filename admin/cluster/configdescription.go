package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// ConfigDescription is a config with its type, its documentation and all of its sources.
type ConfigDescription struct {
	Key string `json:"key"`
	// Value is the effective value. It is nil if the config is unset or sensitive.
	Value     *string           `json:"value"`
	Source    kmsg.ConfigSource `json:"source"`
	Sensitive bool              `json:"sensitive"`
	// ReadOnly is set if the config cannot be updated dynamically. Brokers also set it for every config with a listener prefix.
	ReadOnly bool `json:"read_only"`
	// Type and Documentation are empty if the broker does not know the config, or is older than Apache Kafka 2.6.
	Type          kmsg.ConfigType `json:"type"`
	Documentation string          `json:"documentation"`
	// Synonyms lists the sources that specify a value, from the highest precedence to the default.
	Synonyms []ConfigSynonym `json:"synonyms"`
}

// ConfigSynonym is the value that one source specifies for a config. The source may use another name and unit, such as log.retention.hours for
// retention.ms.
type ConfigSynonym struct {
	Key    string            `json:"key"`
	Value  *string           `json:"value"`
	Source kmsg.ConfigSource `json:"source"`
}

// DescribeConfigs returns all configs of a resource, such as a topic or a broker, sorted by name. A broker's name is its ID.
func DescribeConfigs(ctx context.Context, cl connection.Cluster, kind kmsg.ConfigResourceType, name string) ([]ConfigDescription, error) {
	c := conn.Of(cl)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	failed := func(err error) error {
		return fmt.Errorf("describe the configs of %s %s: %w", strings.ToLower(kind.String()), name, err)
	}
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, failed(err)
	}
	all := []ConfigDescription{}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return nil, failed(brokererror.WithMessage(err, conn.OrEmpty(r.ErrorMessage)))
		}
		for i := range r.Configs {
			all = append(all, descriptionOf(&r.Configs[i]))
		}
	}
	slices.SortFunc(all, func(a, b ConfigDescription) int { return strings.Compare(a.Key, b.Key) })
	return all, nil
}

func descriptionOf(f *kmsg.DescribeConfigsResponseResourceConfig) ConfigDescription {
	d := ConfigDescription{
		Key: f.Name, Value: f.Value, Source: f.Source, Sensitive: f.IsSensitive, ReadOnly: f.ReadOnly,
		Type: f.ConfigType, Documentation: conn.OrEmpty(f.Documentation), Synonyms: []ConfigSynonym{},
	}
	for _, s := range f.ConfigSynonyms {
		d.Synonyms = append(d.Synonyms, ConfigSynonym{Key: s.Name, Value: s.Value, Source: s.Source})
	}
	return d
}
