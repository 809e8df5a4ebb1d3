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

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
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

// Watch obtains the address of each peer, and the Kerberos ticket or OAuth token for it, and keeps both current until ctx is done. A failover requires
// connections between nodes that have never been connected, and DNS, the KDC or the OAuth provider may fail at the same time.
func (d *Dialer) Watch(ctx context.Context, cluster Cluster) {
	d.cluster.Store(&cluster)
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { d.names.Watch(ctx, cluster.hostNames) })
	for listener, sec := range d.listeners {
		switch mechanism := sec.current().SASL(); {
		case mechanism == nil:
		case mechanism.Name() == config.GSSAPI:
			work.Go(func() { d.watchTickets(ctx, &cluster, listener) })
		case mechanism.Name() == config.OAuthBearer:
			work.Go(func() { d.watchToken(ctx, &cluster, listener) })
		}
	}
}

// hostsOn returns the hosts for which the node needs credentials in advance. There are none if no other node has the listener.
func (c *Cluster) hostsOn(listener string) (hosts []string) {
	var own, others bool
	for _, p := range c.Peers() {
		if p.Listener == listener && !p.OnDemand {
			hosts = append(hosts, p.Host)
			own, others = own || p.Node == c.Self, others || c.isOther(p)
		}
	}
	if own && !others {
		return nil
	}
	return hosts
}

// isOther reports whether an endpoint is known to belong to another node. The node's own advertised name may be valid only for clients.
func (c *Cluster) isOther(p Peer) bool { return p.Node != c.Self && p.Node != kafka.NoNode }

// watchToken keeps the OAuth token for one listener name current.
func (d *Dialer) watchToken(ctx context.Context, cluster *Cluster, listener string) {
	for ; ctx.Err() == nil; clock.Sleep(ctx, ticketInterval) {
		if len(cluster.hostsOn(listener)) > 0 {
			d.listeners[listener].current().RefreshToken(ctx)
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
		rejected, err := sec.current().RefreshTickets(ctx, cluster.hostsOn(listener))
		if checked, checkAt = peers, time.Now(); !errors.Is(err, login.ErrNoKDC) {
			checkAt = checkAt.Add(kdcCheckInterval)
		}
		if err == nil {
			d.kdcProblems.Store(listener, rejectedTickets(cluster, listener, rejected))
		} else if ctx.Err() == nil && (!errors.Is(err, login.ErrNoKDC) || !errors.Is(previous, login.ErrNoKDC)) {
			d.kdcProblems.Store(listener, []problem.Problem{kerberosProblem(cluster, err)}) // only the first error of an outage, because each new text is logged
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
		if p.Required && cluster.isOther(p) || s.Address.IsValid() && !cause.IsNotFound {
			hosts, err = append(hosts, p.Host), cause
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), err
}

// Problems reports the outages of DNS and of the KDC that Watch has found. An outage is not a warning, because a node that restarts cannot rejoin the cluster.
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
		found, _ := d.kdcProblems.Load(listener)
		problems, _ := found.([]problem.Problem)
		if all = append(all, problems...); slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Fails() }) {
			break // the other listeners usually fail for the same reason
		}
	}
	return all
}

// rejectedTickets reports the other nodes for which the KDC issues no ticket. A node that may have been stopped or removed causes only a warning.
func rejectedTickets(cluster *Cluster, listener string, rejected map[string]error) (all []problem.Problem) {
	for _, p := range cluster.Peers() {
		if err := rejected[p.Host]; err != nil && p.Listener == listener && cluster.isOther(p) {
			found := problem.Problem{
				Kind:    problem.KerberosLoginFailed,
				Summary: fmt.Sprintf("the Kerberos KDC issues no ticket for node %d: %v", p.Node, err),
				Impact:  "other nodes can open connections to that node only while they have an unexpired ticket",
				Remedy:  "check that the KDC has a service principal for the node's advertised host name",
			}
			if !p.Required {
				found.Case = problem.PossiblyUnused
			}
			all = append(all, found)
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
