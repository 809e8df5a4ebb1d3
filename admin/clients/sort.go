package clients

import (
	"cmp"
	"slices"
)

// Order is a sort order of clients.
//
// Unstable: Order is exported only for kvorum's own packages.
type Order string

// The sort orders. Those that refer to an Activity put the highest value first.
const (
	ByClientID    Order = "client-id"
	ByPrincipal   Order = "principal"
	BySoftware    Order = "software"
	ByConnections Order = "connections"
	ByRequests    Order = "requests"
	ByBytes       Order = "bytes"
	ByLatency     Order = "latency"
	ByErrors      Order = "errors"
	ByThrottle    Order = "throttle"
)

// Orders lists all sort orders.
//
// Unstable: Orders is exported only for kvorum's own packages.
var Orders = []Order{ByClientID, ByPrincipal, BySoftware, ByConnections, ByRequests, ByBytes, ByLatency, ByErrors, ByThrottle}

// Sort sorts clients by their Recent activity, or by their Total activity if total is set. Ties are sorted by Identity.
//
// Unstable: Sort is exported only for kvorum's own packages.
func Sort(clients []Client, by Order, total bool) {
	slices.SortFunc(clients, func(a, b Client) int {
		order := by.Compare(&a, &b, total)
		if by != ByClientID && by != ByPrincipal && by != BySoftware {
			order = -order
		}
		return cmp.Or(order, a.Compare(b.Identity))
	})
}

// Compare compares the names or figures that o sorts by, in ascending order. total is as in Sort.
func (o Order) Compare(a, b *Client, total bool) int {
	switch o {
	case ByClientID:
		return cmp.Compare(a.ClientID, b.ClientID)
	case ByPrincipal:
		return cmp.Compare(a.Principal, b.Principal)
	case BySoftware:
		return cmp.Or(cmp.Compare(a.Software, b.Software), compareVersions(a.SoftwareVersion, b.SoftwareVersion))
	}
	return cmp.Compare(o.figure(a, total), o.figure(b, total))
}

// figure returns the number that o sorts by.
func (o Order) figure(c *Client, total bool) int64 {
	activity := c.Recent
	if total {
		activity = c.Total
	}
	switch o {
	case ByConnections:
		return int64(c.Connections)
	case ByRequests:
		return activity.Requests
	case ByBytes:
		return activity.BytesIn + activity.BytesOut
	case ByLatency:
		return int64(activity.MeanLatency())
	case ByErrors:
		return activity.Failed
	case ByThrottle:
		return activity.ThrottleMicros
	}
	return 0
}

// compareVersions compares runs of digits as numbers, so that 2.9.0 precedes 2.10.0. Software versions need not follow semantic versioning.
func compareVersions(a, b string) int {
	for a != "" && b != "" {
		m, n := digits(a), digits(b)
		if m == 0 || n == 0 {
			m, n = 1, 1
		}
		if order := cmp.Or(cmp.Compare(m, n), cmp.Compare(a[:m], b[:n])); order != 0 {
			return order
		}
		a, b = a[m:], b[n:]
	}
	return cmp.Compare(len(a), len(b))
}

// digits returns the number of digits that s starts with.
func digits(s string) (n int) {
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}
