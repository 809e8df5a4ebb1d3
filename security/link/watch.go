package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/problem"
	"kvorum/internal/resolver"
	"kvorum/security/login"
)

const (
	// minLookupFailures is the number of consecutive failed lookups of a name that count as an outage, unless a lookup has timed out.
	minLookupFailures = 2
	// kdcCheckInterval is the time between two requests to a working KDC while the cluster's nodes do not change.
	kdcCheckInterval = 30 * time.Second
	// ticketInterval is the time between two checks for new peers, and between two requests to a KDC that does not respond.
	ticketInterval = time.Second
)

// Watch obtains the address of each peer, and a ticket if its listener uses Kerberos, and keeps both current until ctx is done. A failover requires
// connections between nodes that have never been connected, and DNS or the KDC may fail at the same time.
func (d *Dialer) Watch(ctx context.Context, cluster Cluster) {
	d.cluster.Store(&cluster)
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { d.names.Watch(ctx, cluster.hostNames) })
	for listener, sec := range d.listeners {
		if sec.current().UsesKerberos() {
			work.Go(func() { d.watchTickets(ctx, &cluster, listener) })
		}
	}
}

func (c *Cluster) hostNames() resolver.Hosts {
	hosts := resolver.Hosts{}
	for _, p := range c.Peers() {
		if !p.OnDemand && resolver.IsName(p.Host) {
			hosts[p.Host] += p.Version
		}
	}
	return hosts
}

// watchTickets keeps the Kerberos tickets for one listener name current.
func (d *Dialer) watchTickets(ctx context.Context, cluster *Cluster, listener string) {
	var checked []Peer
	var checkAt time.Time
	var previous error
	for sec := d.listeners[listener]; ctx.Err() == nil; clock.Sleep(ctx, ticketInterval) {
		peers := cluster.Peers()
		if slices.Equal(peers, checked) && time.Now().Before(checkAt) {
			continue
		}
		var hosts []string
		for _, p := range peers {
			if p.Listener == listener && !p.OnDemand {
				hosts = append(hosts, p.Host)
			}
		}
		err := sec.current().RefreshTickets(ctx, hosts)
		if checked, checkAt = peers, time.Now(); !errors.Is(err, login.ErrNoKDC) {
			checkAt = checkAt.Add(kdcCheckInterval)
		}
		if err == nil {
			d.kdcErrors.Delete(listener)
		} else if ctx.Err() == nil && (!errors.Is(err, login.ErrNoKDC) || !errors.Is(previous, login.ErrNoKDC)) {
			d.kdcErrors.Store(listener, err) // only the first error of an outage, because each new text is logged
		}
		previous = err
	}
}

// unresolved returns the sorted host names whose lookups fail, and one of the errors. The name of a node that may have been stopped or removed counts only
// if it has resolved before and the name server fails.
func (d *Dialer) unresolved(cluster *Cluster) (hosts []string, err *net.DNSError) {
	for _, p := range cluster.Peers() {
		s := d.names.Status(p.Host)
		cause, ok := errors.AsType[*net.DNSError](s.Err)
		if !ok || p.OnDemand || s.Failures < minLookupFailures && !cause.IsTimeout {
			continue
		}
		if p.Required || s.Address.IsValid() && !cause.IsNotFound {
			hosts, err = append(hosts, p.Host), cause
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), err
}

// Problems reports the outages of DNS and of the KDC that Watch has found. They are not warnings, because a node that restarts cannot rejoin the cluster.
func (d *Dialer) Problems() (all []problem.Problem) {
	cluster := d.cluster.Load()
	if cluster == nil {
		return nil
	}
	if hosts, err := d.unresolved(cluster); err != nil {
		all = append(all, problem.Problem{
			Kind:    problem.DNSFailing,
			Summary: describeLookups(hosts, err),
			Impact:  "nodes use the last known addresses; a node that restarts or gets a new address cannot rejoin the cluster",
			Remedy:  "check the name servers and the DNS records of the nodes, and restart no node until the names resolve",
		})
	}
	for _, listener := range slices.Sorted(maps.Keys(d.listeners)) {
		if err, failed := d.kdcErrors.Load(listener); failed {
			return append(all, kerberosProblem(cluster, err.(error)))
		}
	}
	return all
}

// describeLookups omits the text of err, which includes a local port, so that the reports of several nodes can be merged.
func describeLookups(hosts []string, err *net.DNSError) string {
	const maxListed = 3
	list, cause := strings.Join(hosts[:min(len(hosts), maxListed)], ", "), "the name server is unreachable or returns an error"
	if len(hosts) > maxListed {
		list += fmt.Sprintf(" and %d more", len(hosts)-maxListed)
	}
	if err.IsNotFound {
		cause = "no such host"
	} else if err.IsTimeout {
		cause = "the name server does not respond"
	}
	return fmt.Sprintf("DNS lookups fail for %s (%s)", list, cause)
}

func kerberosProblem(cluster *Cluster, err error) problem.Problem {
	p := problem.Problem{
		Kind:    problem.KDCUnreachable,
		Summary: fmt.Sprintf("node %d cannot reach a Kerberos KDC (%v)", cluster.Self, err),
		Impact:  "the node can open connections to other nodes only until its tickets expire, and cannot rejoin the cluster after a restart",
		Remedy:  "check the KDCs in krb5.conf and the network between them and the node, and restart no node until a KDC responds",
	}
	if !errors.Is(err, login.ErrNoKDC) {
		p.Kind, p.Summary = problem.KerberosLoginFailed, fmt.Sprintf("node %d cannot authenticate to the Kerberos KDC (%v)", cluster.Self, err)
		p.Remedy = "check that the node's keytab has the principal's current key, and check the node's clock; the node reads the keytab again by itself"
	}
	return p
}
