package clientreport

import (
	"cmp"
	"slices"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// Telemetry provides the client instances of a broker. It is implemented by telemetry.Service.
type Telemetry interface {
	Instances() []core.Instance
	// Metrics decodes the latest push of an instance. It returns false if there is none.
	Metrics(core.Key) (payload.Metrics, bool)
}

// maxMetricsBytes limits the approximate size of the data points that one response decodes. It is enough for several hundred typical pushes.
const maxMetricsBytes = 4 << 20

// instancesByClient holds the instances of each client, the one with the latest push first.
type instancesByClient map[clients.Identity][]core.Instance

// instances returns the instances that q selects.
func (s *Source) instances(q *clients.Query) instancesByClient {
	found := instancesByClient{}
	for _, i := range s.Telemetry.Instances() {
		id := identity(i.Client.ClientID, i.Key.Principal, i.Client.Address, i.Client.SoftwareName, i.Client.SoftwareVersion)
		if q.Selects(id) && (q.Instance.IsZero() || q.Instance == i.Key.ID) {
			found[id] = append(found[id], i)
		}
	}
	for _, all := range found {
		slices.SortFunc(all, func(a, b core.Instance) int {
			return cmp.Or(b.LastPush.Compare(a.LastPush), b.LastRequest.Compare(a.LastRequest))
		})
	}
	return found
}

// describeInstances returns the first instances with their metrics, and subtracts the size of the metrics from budget.
func (s *Source) describeInstances(all []core.Instance, budget *int) *clients.Details {
	d := new(clients.Details)
	for _, i := range all {
		if len(d.Instances) == clients.MaxInstances || *budget <= 0 {
			break
		}
		described := clients.Instance{
			ID: i.Key.ID, Broker: s.Broker, Subscribed: i.Subscribed, IntervalMs: i.Interval.Milliseconds(), PushedAt: timestamp(i.LastPush),
			Terminated: i.Terminated, Summary: clients.Summary(i.Summary), Metrics: []clients.Metric{},
		}
		if i.LastError != errcode.None {
			described.Error = i.LastError.String()
		}
		if pushed, ok := s.Telemetry.Metrics(i.Key); ok {
			described.Resource = pushed.Resource
			afterDecoding := *budget - pushed.Bytes // A large push is expensive to decode even if it has few data points.
			*budget -= sizeOf(pushed.Resource)
			s.addMetrics(&described, pushed.Points, budget)
			*budget = min(*budget, afterDecoding)
		}
		d.Instances = append(d.Instances, described)
	}
	d.OmittedInstances = len(all) - len(d.Instances)
	return d
}

func (s *Source) addMetrics(to *clients.Instance, points []payload.Point, budget *int) {
	const fieldNames = 80 // the size of a data point's JSON without its texts
	for _, p := range points {
		*budget -= fieldNames + len(p.Name) + len(p.Unit) + sizeOf(p.Attributes)
		if topic, ok := p.Attributes["topic"]; *budget < 0 || ok && !s.MayDescribeTopic(topic) {
			to.OmittedMetrics++
			continue
		}
		to.Metrics = append(to.Metrics, clients.Metric{Name: p.Name, Attributes: p.Attributes, Type: p.Kind.String(), Value: p.Value, Unit: p.Unit})
	}
}

func sizeOf(attributes map[string]string) (size int) {
	for key, value := range attributes {
		size += len(key) + len(value) + len(`"":"",`)
	}
	return size
}
