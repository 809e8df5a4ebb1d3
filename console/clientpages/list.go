// Package clientpages implements the console's Clients pages, which show the connected clients and the metrics that they push.
package clientpages

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/clients"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const section, listPath, clientPath = "Clients", "/clients", "/clients/client"

// Routes holds the list of clients and the page of one client.
var Routes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: listPath, API: listPath, Under: section, Live: web.Always, Title: web.Named(section),
			Requires: web.DescribeClusterConfigs}, loadList, showList),
		web.PageOf(web.Page{Pattern: clientPath, API: clientPath, Under: section, Live: web.Always, Title: clientTitle,
			Requires: web.DescribeClusterConfigs}, loadClient, showClient),
	},
}

// clientList is the data of the list page. The counts cover all clients that match the filter.
type clientList struct {
	web.Rows[*clients.Client]
	Complete bool          `json:"complete"`
	Gaps     []clients.Gap `json:"gaps"`

	connections, failing, throttled, pushing int
}

func ascending(order clients.Order) func(a, b *clients.Client) int {
	return func(a, b *clients.Client) int { return order.Compare(a, b, false) }
}

var listOrders = web.Orders[clients.Client]{
	"client-id":    ascending(clients.ByClientID),
	"principal":    ascending(clients.ByPrincipal),
	"host":         web.ByText(func(c *clients.Client) string { return c.Host }),
	"software":     ascending(clients.BySoftware),
	"metrics":      func(a, b *clients.Client) int { return a.LastPushAt.Compare(b.LastPushAt) },
	"connections":  ascending(clients.ByConnections),
	"requests":     ascending(clients.ByRequests),
	"mean-latency": ascending(clients.ByLatency),
	"errors":       ascending(clients.ByErrors),
	"throttled":    ascending(clients.ByThrottle),
}

// loadList returns nil if the brokers cannot report their clients, because that is not a failure which the user could retry.
func loadList(v *web.Request) (*clientList, error) {
	report, err := clients.List(v.Ctx, v.Cluster, clients.Selection{Filter: clients.Filter{Internal: v.URL.Query().Get("internal") == "1"}})
	if errors.Is(err, clients.ErrNotSupported) && !web.IsAPIRequest(v.Request) {
		return nil, nil
	} else if err != nil {
		return nil, classify(err)
	}
	list := &clientList{Complete: report.Complete, Gaps: report.Gaps}
	all := web.Matching(v, web.PointersTo(report.Clients), func(c *clients.Client) string {
		return strings.Join([]string{c.ClientID, c.Principal, c.Host, software(c.Identity)}, "\n")
	})
	for _, c := range all {
		list.count(c)
	}
	list.Rows, err = listOrders.Page(v, all)
	return list, err
}

func (l *clientList) count(c *clients.Client) {
	l.connections += c.Connections
	if c.Recent.Failed > 0 {
		l.failing++
	}
	if c.Recent.ThrottleMicros > 0 {
		l.throttled++
	}
	if !c.LastPushAt.IsZero() {
		l.pushing++
	}
}

func classify(err error) error {
	if errors.Is(err, clients.ErrNotSupported) {
		return web.NotFound(err)
	}
	return err
}

func showList(v *web.Request, l *clientList) markup.Part {
	if l == nil {
		return widget.Empty("The brokers do not report their clients, because they run Apache Kafka or an older release of kvorum. " +
			"The Groups page lists the consumers.")
	}
	stat := func(name string, n int) widget.Stat {
		return widget.StatOf(name, web.Partial(widget.Grouped(n), !l.Complete))
	}
	columns := append(widget.TextColumns("Client ID", "Principal", "Host", "Software", "Metrics"),
		widget.NumberColumns("Connections", "Requests", "Mean latency", "Errors", "Throttled")...)
	return markup.Parts{
		widget.Stats(stat("Clients", l.Total), stat("Connections", l.connections), stat("With errors", l.failing), stat("Throttled", l.throttled),
			stat("Pushing metrics", l.pushing)),
		gapWarnings(l.Gaps), web.NameFilter(v, widget.Checkbox(v.URL.Query(), "Include the cluster's nodes", "internal")),
		web.ListTable(v, l.Rows, "Clients", "No clients are connected.", web.WithOptional(columns, "Host", "Metrics", "Connections", "Requests"), listCells),
		widget.Notice(fmt.Sprintf("The figures are measured by the brokers, and cover the open connections in the last %s. Latency excludes long polls and "+
			"throttle time. Processes on one host that have the same client ID, principal and software count as one client.", recentPeriod)),
	}
}

var recentPeriod = widget.Duration(clients.RecentPeriod.Milliseconds())

func listCells(c *clients.Client) []markup.Part {
	var pushes markup.Part = widget.OrDash("")
	if !c.LastPushAt.IsZero() {
		pushes = widget.Badge("good", "pushed")
	}
	link := markup.El("a", markup.Local("href", clientAddress(c.Identity)), markup.Text(displayID(c.ClientID)))
	return []markup.Part{link, widget.OrDash(c.Principal), markup.Text(c.Host), widget.OrDash(software(c.Identity)), pushes, widget.Grouped(c.Connections),
		widget.Grouped(c.Recent.Requests), latency(c.Recent, c.Recent.MeanLatency()), flagged("bad", widget.Grouped(c.Recent.Failed)),
		flagged("warn", widget.Duration(c.Recent.Throttle().Milliseconds()))}
}

// clientAddress returns the address of a client's page. The identity is in the query, because any of its fields can be empty or contain a slash.
func clientAddress(id clients.Identity) string {
	return clientPath + "?" + url.Values{"client_id": {id.ClientID}, "principal": {id.Principal}, "host": {id.Host}, "software": {id.Software},
		"software_version": {id.SoftwareVersion}}.Encode()
}

// identityOf is the inverse of clientAddress.
func identityOf(q url.Values) clients.Identity {
	return clients.Identity{ClientID: q.Get("client_id"), Principal: q.Get("principal"), Host: q.Get("host"), Software: q.Get("software"),
		SoftwareVersion: q.Get("software_version")}
}

func displayID(clientID string) string { return cmp.Or(clientID, "(no client ID)") }

func software(id clients.Identity) string {
	return strings.TrimSpace(id.Software + " " + id.SoftwareVersion)
}

func gapWarnings(gaps []clients.Gap) (parts markup.Parts) {
	for _, g := range gaps {
		parts = append(parts, widget.Warning("The result is incomplete: "+g.Message+"."))
	}
	return parts
}

// latency formats a latency of an activity. An activity without requests has none.
func latency(a clients.Activity, d time.Duration) widget.Quantity {
	if a.Requests == 0 {
		return widget.NumberOrDash(-1)
	}
	return widget.Quantity{Text: markup.Text(strconv.FormatFloat(d.Seconds()*1000, 'f', 2, 64) + " ms"), Value: d.Microseconds()}
}

// flagged highlights a quantity that is above zero. A table cannot sort by the text of a badge, so a Quantity without text follows it.
func flagged(kind string, q widget.Quantity) markup.Part {
	if q.Value <= 0 {
		return q
	}
	return markup.Parts{widget.Badge(kind, q.String()), widget.Quantity{Value: q.Value}}
}
