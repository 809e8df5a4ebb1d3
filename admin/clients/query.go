package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	documents "kvorum/protocol/clients"
	"kvorum/protocol/errcode"
)

// result is the response of one broker, or the reason that there is none.
type result struct {
	broker   int32
	response documents.Response
	err      error
}

// query sends q to the wanted brokers concurrently, or to all brokers if wanted is empty, and merges their responses.
func query(ctx context.Context, c *conn.Cluster, wanted []int32, q documents.Query) (*Report, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, id := range wanted {
		if !slices.ContainsFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == id }) {
			return nil, advice.Errorf(advice.ListBrokers, "broker %d not found", id)
		}
	}
	brokers = slices.DeleteFunc(brokers, func(b cluster.BrokerInfo) bool { return len(wanted) > 0 && !slices.Contains(wanted, b.ID) })
	if q.ClientID != nil {
		q.ClientID = new(documents.Text(*q.ClientID)) // JSON cannot carry invalid UTF-8, and a client ID can exceed the limit of a query.
	}
	api := conn.BrokerAPI{Key: protocol.KeyDescribeClients, Unsupported: ErrNotSupported} // Its version check does not appear as another client.
	results := make([]result, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		results[i].broker = b.ID
		results[i].err = api.Query(ctx, c.Access, b.Address(), q, &results[i].response)
	})
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return merge(results)
}

// merge combines the results of the brokers. It returns an error if none of them is a response.
func merge(results []result) (*Report, error) {
	report := &Report{Clients: []Client{}, Gaps: []Gap{}}
	index := map[Identity]int{}
	responded := false
	for _, r := range results {
		if gap, ok := r.gap(); ok {
			report.Gaps = append(report.Gaps, gap)
		}
		if r.err != nil {
			continue
		}
		responded = true
		report.InternalConnections += r.response.InternalConnections
		for i := range r.response.Clients {
			client := &r.response.Clients[i]
			at, ok := index[client.Identity]
			if !ok {
				at, index[client.Identity] = len(report.Clients), len(report.Clients)
				report.Clients = append(report.Clients, Client{Identity: client.Identity})
			}
			report.Clients[at].Merge(client)
		}
	}
	if !responded {
		return nil, noResponse(results)
	}
	// Details include the instances that have only requested their subscription. Without a connection or a push on any broker, that client has exited.
	report.Clients = slices.DeleteFunc(report.Clients, func(c Client) bool { return c.Connections == 0 && c.LastPushAt.IsZero() && c.Details != nil })
	slices.SortFunc(report.Clients, func(a, b Client) int { return a.Compare(b.Identity) })
	report.Complete = len(report.Gaps) == 0
	return report, nil
}

func (r *result) gap() (_ Gap, ok bool) {
	switch {
	case errors.Is(r.err, ErrNotSupported):
		message := fmt.Sprintf("broker %d runs Apache Kafka or an older release of kvorum, and does not report its clients", r.broker)
		return Gap{r.broker, GapUnsupported, message}, true
	case r.err != nil:
		return Gap{r.broker, GapFailed, fmt.Sprintf("broker %d did not report its clients: %s", r.broker, conn.Reason(r.err))}, true
	case r.response.Omitted > 0:
		return Gap{r.broker, GapTruncated, fmt.Sprintf("broker %d reported only %d of its %d matching clients: use a narrower filter",
			r.broker, len(r.response.Clients), len(r.response.Clients)+r.response.Omitted)}, true
	}
	return Gap{}, false
}

// noResponse returns the error for results that are all failures.
func noResponse(results []result) error {
	if len(results) == 0 {
		return errors.New("list clients: the cluster has no registered brokers")
	}
	for _, r := range results {
		if errcode.CodeOf(r.err) == errcode.ClusterAuthorizationFailed {
			return fmt.Errorf("list clients: the principal needs DESCRIBE_CONFIGS on the cluster: %w", r.err)
		}
	}
	for _, r := range results {
		if !errors.Is(r.err, ErrNotSupported) {
			return fmt.Errorf("list clients: no broker reported its clients: broker %d: %s", r.broker, conn.Reason(r.err))
		}
	}
	return ErrNotSupported
}
