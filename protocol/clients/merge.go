package clients

import (
	"cmp"
	"slices"
	"time"

	"kvorum/internal/kafka"
)

// Add adds the requests of other to a.
func (a *Activity) Add(other Activity) {
	a.Requests += other.Requests
	a.Failed += other.Failed
	a.BytesIn += other.BytesIn
	a.BytesOut += other.BytesOut
	a.LatencySumMicros += other.LatencySumMicros
	a.LatencyMaxMicros = max(a.LatencyMaxMicros, other.LatencyMaxMicros)
	a.ThrottleMicros += other.ThrottleMicros
}

// Merge adds other, which has the same Identity, to c. A broker merges connections in this way, and a caller merges the responses of brokers.
func (c *Client) Merge(other *Client) {
	c.Internal = c.Internal || other.Internal
	for _, broker := range other.Brokers {
		if i, found := slices.BinarySearch(c.Brokers, broker); !found {
			c.Brokers = slices.Insert(c.Brokers, i, broker)
		}
	}
	c.Connections += other.Connections
	if c.ConnectedAt.IsZero() || !other.ConnectedAt.IsZero() && other.ConnectedAt.Before(c.ConnectedAt) {
		c.ConnectedAt = other.ConnectedAt
	}
	c.LastRequestAt = later(c.LastRequestAt, other.LastRequestAt)
	if other.LastPushAt.After(c.LastPushAt) {
		c.LastPushAt, c.Pushed = other.LastPushAt, other.Pushed
	}
	c.Recent.Add(other.Recent)
	c.Total.Add(other.Total)
	if other.Details == nil {
		return
	}
	if c.Details == nil {
		c.Details = &Details{Connections: []Connection{}, APIs: []API{}, Errors: []Error{}, Instances: []Instance{}}
	}
	c.Details.merge(other.Details)
}

func (d *Details) merge(other *Details) {
	for _, c := range other.Connections {
		i, _ := slices.BinarySearchFunc(d.Connections, c, compareConnections)
		d.Connections = slices.Insert(d.Connections, i, c)
	}
	for _, a := range other.APIs {
		if i, found := slices.BinarySearchFunc(d.APIs, a, compareAPIs); found {
			d.APIs[i].Activity.Add(a.Activity)
		} else {
			d.APIs = slices.Insert(d.APIs, i, a)
		}
	}
	for _, e := range other.Errors {
		if i, found := slices.BinarySearchFunc(d.Errors, e, compareErrors); found {
			d.Errors[i].Count += e.Count
			d.Errors[i].LastAt = later(d.Errors[i].LastAt, e.LastAt)
		} else {
			d.Errors = slices.Insert(d.Errors, i, e)
		}
	}
	d.mergeInstances(other.Instances)
	d.OmittedConnections += other.OmittedConnections
	d.OmittedInstances += other.OmittedInstances
	d.OtherRequests += other.OtherRequests
	d.OtherErrors += other.OtherErrors
}

// mergeInstances keeps the latest push of each instance. Several brokers report an instance after it has switched the broker that it pushes to.
func (d *Details) mergeInstances(more []Instance) {
	if len(more) == 0 {
		return
	}
	d.Instances = append(d.Instances, more...)
	slices.SortFunc(d.Instances, func(a, b Instance) int {
		return cmp.Or(b.PushedAt.Compare(a.PushedAt), a.ID.Compare(b.ID), cmp.Compare(a.Broker, b.Broker))
	})
	seen := map[kafka.UUID]bool{}
	d.Instances = slices.DeleteFunc(d.Instances, func(i Instance) bool {
		stale := seen[i.ID]
		seen[i.ID] = true
		return stale
	})
}

// Compare orders identities by client ID first.
func (id Identity) Compare(other Identity) int {
	return cmp.Or(cmp.Compare(id.ClientID, other.ClientID), cmp.Compare(id.Principal, other.Principal), cmp.Compare(id.Host, other.Host),
		cmp.Compare(id.Software, other.Software), cmp.Compare(id.SoftwareVersion, other.SoftwareVersion))
}

func compareConnections(a, b Connection) int {
	return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Address, b.Address))
}

func compareAPIs(a, b API) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Version, b.Version))
}

func compareErrors(a, b Error) int {
	return cmp.Or(cmp.Compare(a.API, b.API), cmp.Compare(a.Name, b.Name))
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
