//go:build processes

package responses

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// alterConfigs builds a request that sets configs, given as pairs of a name and a value.
func alterConfigs(kind kmsg.ConfigResourceType, name string, pairs ...string) func() kmsg.Request {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	return func() kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	}
}

func allConfigs(kind kmsg.ConfigResourceType, name string) func() kmsg.Request {
	return func() kmsg.Request {
		return &kmsg.DescribeConfigsRequest{IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	}
}

// setConfigs sets configs and waits until the broker has applied them. Apache Kafka shows a metadata change before it applies the change, but applies
// it before it shows the next one. The first change to the group "barrier" may arrive together with the configs, so a second one is needed.
func (a *recorder) setConfigs(kind kmsg.ConfigResourceType, name string, pairs ...string) {
	a.Helper()
	resp := a.request(1, alterConfigs(kind, name, pairs...)).(*kmsg.IncrementalAlterConfigsResponse)
	if resp.Resources[0].ErrorCode != 0 {
		a.Fatalf("set %q:\n%s", pairs, dump(resp, a.hidden))
	}
	for i := range 2 {
		value := strconv.Itoa(50_000 + i)
		a.request(1, alterConfigs(kmsg.ConfigResourceTypeGroupConfig, "barrier", "consumer.session.timeout.ms", value))
		a.until("the configs", 4, allConfigs(kmsg.ConfigResourceTypeGroupConfig, "barrier"), func(r kmsg.Response) bool {
			return slices.ContainsFunc(r.(*kmsg.DescribeConfigsResponse).Resources[0].Configs,
				func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Value != nil && *c.Value == value })
		})
	}
}
