// Package clientreport builds the response to DescribeClients. It groups a broker's open connections into clients, and joins them with the client
// instances of package telemetry. Package handler calls it.
package clientreport

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"kvorum/listener"
	"kvorum/protocol/clients"
)

// Source is the state of a broker that a report describes.
type Source struct {
	Broker int32
	Now    time.Time
	// Connections yields the open connections. It is used twice for a query with details.
	Connections iter.Seq[*listener.Connection]
	Telemetry   Telemetry
	// MayBeNode reports whether a connection has the privileges of a node. Without this check, a client could hide behind a node's client ID.
	MayBeNode func(listener.Peer) bool
	// MayDescribeTopic reports whether the requesting principal may see the metrics of a topic.
	MayDescribeTopic func(topic string) bool
}

// Document returns the JSON document of the response to q, which is a clients.Response.
func (s *Source) Document(q *clients.Query) ([]byte, error) {
	instances := s.instances(q)
	selects := q.Selects
	if !q.Instance.IsZero() && q.Client == nil {
		selects = func(id clients.Identity) bool { return len(instances[id]) > 0 }
	}
	found, hidden := s.group(selects, q.Internal, false)
	for id, all := range instances {
		// An instance that has not pushed is no evidence of a client here, but it explains why a client that another broker reports pushes nothing.
		if latest := &all[0]; !latest.LastPush.IsZero() || q.Details || !q.Instance.IsZero() {
			found.merge(&clients.Client{Identity: id, Brokers: []int32{s.Broker}, LastPushAt: timestamp(latest.LastPush), Pushed: clients.Summary(latest.Summary)})
		}
	}
	ranked := slices.SortedFunc(maps.Values(found), byUrgency)
	matched := len(ranked)
	if q.Details {
		ranked = s.withDetails(ranked[:min(matched, clients.MaxDetailedClients)], q.Internal, instances)
	}
	return encode(ranked, matched, hidden)
}

// byIdentity holds the clients of a report.
type byIdentity map[clients.Identity]*clients.Client

func (all byIdentity) merge(part *clients.Client) {
	if all[part.Identity] == nil {
		all[part.Identity] = &clients.Client{Identity: part.Identity}
	}
	all[part.Identity].Merge(part)
}

// group merges the selected connections into clients. hidden is the number of selected connections that it skipped, because they come from nodes.
func (s *Source) group(selects func(clients.Identity) bool, internal, details bool) (found byIdentity, hidden int) {
	found, brokers := byIdentity{}, []int32{s.Broker}
	for c := range s.Connections {
		principal := ""
		if c.Principal.Type != "" {
			principal = c.Principal.String()
		}
		id := identity(c.ClientID, principal, c.Addr, c.Software, c.SoftwareVersion)
		if !selects(id) {
			continue
		}
		isNode := c.ClaimsToBeNode() && principal != "" && s.MayBeNode(c.Peer)
		if isNode && !internal {
			hidden++
			continue
		}
		part := clients.Client{
			Identity: id, Internal: isNode, Brokers: brokers, Connections: 1, ConnectedAt: timestamp(c.Opened),
			Recent: c.Stats.Recent(s.Now.Sub(c.Opened)), Total: c.Stats.Total(),
		}
		if age, ok := c.Stats.LastRequest(); ok {
			part.LastRequestAt = timestamp(c.Opened.Add(age))
		}
		if details {
			part.Details = c.Stats.Breakdown(part.ConnectedAt)
			if found[id] != nil && found[id].Connections >= clients.MaxConnections {
				part.Details.OmittedConnections = 1
			} else {
				part.Details.Connections = []clients.Connection{{
					Broker: s.Broker, Listener: c.Listener, Address: c.Addr.String(), ConnectedAt: part.ConnectedAt, LastRequestAt: part.LastRequestAt,
					Recent: part.Recent, Total: part.Total,
				}}
			}
		}
		found.merge(&part)
	}
	return found, hidden
}

// withDetails describes the chosen clients again, with details. Reading the connections twice avoids collecting the details of thousands of clients that
// the response would then omit.
func (s *Source) withDetails(chosen []*clients.Client, internal bool, instances instancesByClient) []*clients.Client {
	wanted := map[clients.Identity]bool{}
	for _, c := range chosen {
		wanted[c.Identity] = true
	}
	found, _ := s.group(func(id clients.Identity) bool { return wanted[id] }, internal, true)
	budget := maxMetricsBytes
	detailed := make([]*clients.Client, len(chosen))
	for i, c := range chosen {
		found.merge(&clients.Client{
			Identity: c.Identity, Brokers: c.Brokers, LastPushAt: c.LastPushAt, Pushed: c.Pushed, Details: s.describeInstances(instances[c.Identity], &budget),
		})
		detailed[i] = found[c.Identity]
	}
	return detailed
}

// unknownSoftware is the name and version under which package telemetry, like Apache Kafka, records a client that does not report its software.
const unknownSoftware = "unknown"

func identity(clientID, principal string, address netip.AddrPort, software, version string) clients.Identity {
	if software == unknownSoftware && version == unknownSoftware {
		software, version = "", ""
	}
	return clients.Identity{
		ClientID: clients.Text(clientID), Principal: clients.Text(principal), Host: address.Addr().String(),
		Software: clients.Text(software), SoftwareVersion: clients.Text(version),
	}
}

func timestamp(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// byUrgency puts the clients first that an operator most needs to see if the response cannot hold all of them.
func byUrgency(a, b *clients.Client) int {
	if order := cmp.Or(cmp.Compare(b.Recent.Failed, a.Recent.Failed), cmp.Compare(b.Recent.ThrottleMicros, a.Recent.ThrottleMicros),
		cmp.Compare(b.Recent.Requests, a.Recent.Requests)); order != 0 {
		return order
	}
	return a.Compare(b.Identity)
}

// encode returns a response with as many of the ranked clients as fit. matched is the number of clients that the query selected.
func encode(ranked []*clients.Client, matched, hidden int) ([]byte, error) {
	encoded, size := []json.RawMessage{}, 0
	for _, c := range ranked {
		text, err := json.Marshal(c)
		if err != nil {
			return nil, err
		}
		if size += len(text) + len(","); size > clients.MaxResponseBytes {
			break
		}
		encoded = append(encoded, text)
	}
	return json.Marshal(struct {
		clients.Response
		Clients []json.RawMessage `json:"clients"` // takes the place of Response.Clients
	}{clients.Response{Omitted: matched - len(encoded), InternalConnections: hidden}, encoded})
}
