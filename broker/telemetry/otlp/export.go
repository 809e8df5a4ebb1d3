package otlp

import (
	"slices"
	"strconv"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/protocol/clients"
)

// identity returns the resource attributes that the broker adds to a push. KIP-714 defines the client_* names and principal. Prometheus and
// other backends derive the identity of a series from the service.* attributes, so without them the series of different clients would collide.
func (f *Forwarder) identity(key core.Key, c core.Client) []*commonpb.KeyValue {
	var attributes []*commonpb.KeyValue
	for _, pair := range [][2]string{
		{"client_instance_id", key.ID.String()}, {"client_id", c.ClientID},
		{"client_software_name", c.SoftwareName}, {"client_software_version", c.SoftwareVersion},
		{"client_source_address", c.Address.Addr().Unmap().String()}, {"client_source_port", strconv.Itoa(int(c.Address.Port()))},
		{"principal", key.Principal}, {"broker_id", strconv.Itoa(int(f.cfg.Broker))}, {"cluster_id", f.cfg.ClusterID},
		{"service.namespace", key.Principal}, {"service.name", c.ClientID}, {"service.instance.id", key.ID.String()},
	} {
		value := &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: clients.Text(pair[1])}}
		attributes = append(attributes, &commonpb.KeyValue{Key: pair[0], Value: value})
	}
	return attributes
}

// reservedNames holds the canonical names that a client may not use: the identity attributes, and the labels that Prometheus derives from them.
var reservedNames = []string{
	"clientinstanceid", "clientid", "clientsoftwarename", "clientsoftwareversion", "clientsourceaddress", "clientsourceport",
	"principal", "brokerid", "clusterid", "servicenamespace", "servicename", "serviceinstanceid", "job", "instance",
}

// reserved reports whether an attribute could be mistaken for the identity of a client. It ignores case and punctuation, because backends convert
// names such as client.id and client_id to the same label.
func reserved(a *commonpb.KeyValue) bool {
	canonical := make([]byte, 0, 64)
	for _, c := range []byte(a.GetKey()) {
		if lower := c | 0x20; 'a' <= lower && lower <= 'z' {
			canonical = append(canonical, lower)
		} else if '0' <= c && c <= '9' {
			canonical = append(canonical, c)
		}
	}
	return slices.ContainsFunc(reservedNames, func(name string) bool { return name == string(canonical) })
}

// label combines the metrics of a push under one resource that has the given identity. It removes the reserved attributes from the resource, the
// scopes and the data points, because many backends merge those three levels. It modifies data.
func label(data *metricspb.MetricsData, identity []*commonpb.KeyValue) *metricspb.ResourceMetrics {
	own := slices.DeleteFunc(payload.ResourceAttributes(data), reserved)
	out := &metricspb.ResourceMetrics{Resource: &resourcepb.Resource{Attributes: append(identity, own...)}}
	for _, resource := range data.GetResourceMetrics() {
		out.ScopeMetrics = append(out.ScopeMetrics, resource.GetScopeMetrics()...)
	}
	for _, scope := range out.ScopeMetrics {
		if scope.Scope != nil {
			removeReserved(&scope.Scope.Attributes)
		}
		for _, m := range scope.GetMetrics() {
			for _, p := range m.GetGauge().GetDataPoints() {
				removeReserved(&p.Attributes)
			}
			for _, p := range m.GetSum().GetDataPoints() {
				removeReserved(&p.Attributes)
			}
			for _, p := range m.GetHistogram().GetDataPoints() {
				removeReserved(&p.Attributes)
			}
			for _, p := range m.GetExponentialHistogram().GetDataPoints() {
				removeReserved(&p.Attributes)
			}
			for _, p := range m.GetSummary().GetDataPoints() {
				removeReserved(&p.Attributes)
			}
		}
	}
	return out
}

func removeReserved(attributes *[]*commonpb.KeyValue) {
	*attributes = slices.DeleteFunc(*attributes, reserved)
}
