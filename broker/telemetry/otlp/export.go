package otlp

import (
	"slices"
	"strconv"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/protocol/clients"
)

// The numbers of the fields MetricsData.resource_metrics and ResourceMetrics.scope_metrics.
const resourceMetricsField, scopeMetricsField = 1, 2

// appendPush appends a push to body as a MetricsData message with one resource, which has the identity of the client. It copies the encoded metrics
// if they need no change, because decoding and encoding them again would cost more than everything else that the broker does for a push.
func (f *Forwarder) appendPush(body []byte, p *Push, buffer *payload.Buffer) ([]byte, error) {
	identity := f.identity(p.Key, p.Client)
	if p.Verbatim {
		parts, err := payload.Split(p.Payload, f.cfg.MaxBytes, buffer)
		if err != nil {
			return nil, err
		}
		return appendParts(body, parts, identity)
	}
	data, err := payload.Decode(p.Payload, f.cfg.MaxBytes, buffer)
	if err != nil {
		return nil, err
	}
	return proto.MarshalOptions{}.MarshalAppend(body, &metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{label(data, identity)}})
}

func appendParts(body []byte, parts payload.Parts, identity []*commonpb.KeyValue) ([]byte, error) {
	head, err := proto.Marshal(&metricspb.ResourceMetrics{Resource: resourceOf(identity, parts.Resource)})
	if err != nil {
		return nil, err
	}
	size := len(head)
	for _, scope := range parts.Scopes {
		size += protowire.SizeTag(scopeMetricsField) + protowire.SizeBytes(len(scope))
	}
	body = protowire.AppendVarint(protowire.AppendTag(body, resourceMetricsField, protowire.BytesType), uint64(size))
	body = append(body, head...)
	for _, scope := range parts.Scopes {
		body = protowire.AppendBytes(protowire.AppendTag(body, scopeMetricsField, protowire.BytesType), scope)
	}
	return body, nil
}

// resourceOf returns a resource with a client's identity and its own attributes, except the reserved attributes. It modifies own.
func resourceOf(identity, own []*commonpb.KeyValue) *resourcepb.Resource {
	return &resourcepb.Resource{Attributes: append(identity, slices.DeleteFunc(own, reserved)...)}
}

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

func reserved(a *commonpb.KeyValue) bool { return payload.Reserved([]byte(a.GetKey())) }

// label combines the metrics of a push under one resource that has the given identity. It removes the reserved attributes at every level, because
// many backends merge the levels. It modifies data.
func label(data *metricspb.MetricsData, identity []*commonpb.KeyValue) *metricspb.ResourceMetrics {
	out := &metricspb.ResourceMetrics{Resource: resourceOf(identity, payload.ResourceAttributes(data))}
	for _, resource := range data.GetResourceMetrics() {
		out.ScopeMetrics = append(out.ScopeMetrics, resource.GetScopeMetrics()...)
	}
	for _, scope := range out.ScopeMetrics {
		if scope.Scope != nil {
			removeReserved(&scope.Scope.Attributes, nil)
		}
		for _, m := range scope.GetMetrics() {
			removeReserved(&m.Metadata, nil)
			for _, p := range m.GetGauge().GetDataPoints() {
				removeReserved(&p.Attributes, p.GetExemplars())
			}
			for _, p := range m.GetSum().GetDataPoints() {
				removeReserved(&p.Attributes, p.GetExemplars())
			}
			for _, p := range m.GetHistogram().GetDataPoints() {
				removeReserved(&p.Attributes, p.GetExemplars())
			}
			for _, p := range m.GetExponentialHistogram().GetDataPoints() {
				removeReserved(&p.Attributes, p.GetExemplars())
			}
			for _, p := range m.GetSummary().GetDataPoints() {
				removeReserved(&p.Attributes, nil)
			}
		}
	}
	return out
}

// removeReserved removes the reserved attributes from a message and from its exemplars.
func removeReserved(attributes *[]*commonpb.KeyValue, exemplars []*metricspb.Exemplar) {
	*attributes = slices.DeleteFunc(*attributes, reserved)
	for _, e := range exemplars {
		e.FilteredAttributes = slices.DeleteFunc(e.FilteredAttributes, reserved)
	}
}
