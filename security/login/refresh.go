package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// RefreshTickets obtains Kerberos tickets for the hosts in advance, and replaces each ticket after half of its lifetime. It sends at least one request,
// and fails if no KDC responds (ErrNoKDC) or if it cannot obtain a TGT. rejected holds the error for each host whose ticket the KDC did not issue.
// RefreshTickets must not be called concurrently.
func (s *Settings) RefreshTickets(ctx context.Context, hosts []string) (rejected map[string]error, err error) {
	k, ok := s.SASL().(*gssapiMechanism)
	if !ok || len(hosts) == 0 {
		return nil, nil
	}
	rejected, err = k.refresh(ctx, hosts)
	k.kdcDown.Store(errors.Is(err, ErrNoKDC))
	return rejected, err
}

// renewals holds the times at which RefreshTickets replaces tickets.
type renewals struct {
	tgt    time.Time
	byHost map[string]time.Time
}

func halfwayTo(expiry time.Time) time.Time { return time.Now().Add(time.Until(expiry) / 2) }

func (k *gssapiMechanism) refresh(ctx context.Context, hosts []string) (map[string]error, error) {
	k.mu.Lock()
	tgt := k.tgt
	k.mu.Unlock()
	if tgt == nil || !time.Now().Before(k.renewAt.tgt) { // A service ticket expires no later than the TGT that it was issued for.
		var err error
		if tgt, err = k.getTGT(ctx); err != nil {
			return nil, fmt.Errorf("get a TGT with %s: %w", cmp.Or(k.keytab, k.cache), err)
		}
		k.setTGT(tgt)
		k.renewAt.tgt = halfwayTo(tgt.Expires)
	}
	rejected, renewAt := map[string]error{}, map[string]time.Time{}
	for i, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		renewAt[host] = k.renewAt.byHost[host]
		due := !time.Now().Before(renewAt[host])
		if !due && i > 0 { // The request for the first host also checks the KDC.
			continue
		}
		switch t, err := k.followReferrals(ctx, tgt, strings.ToLower(host)); {
		case errors.Is(err, ErrNoKDC):
			return nil, err
		case err != nil:
			rejected[host] = fmt.Errorf("get a ticket for %s/%s: %w", k.service, strings.ToLower(host), err)
			k.renewAt.tgt = time.Time{} // the KDC may no longer accept the TGT
		case due: // A working ticket is not replaced early, because the peer may not have the KDC's latest key yet.
			k.set(strings.ToLower(host), ticket{Ticket: t})
			renewAt[host] = halfwayTo(t.Expires)
		}
	}
	k.renewAt.byHost = renewAt
	return rejected, nil
}
