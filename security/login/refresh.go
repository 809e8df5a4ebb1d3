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

// UsesKerberos reports whether the SASL mechanism is GSSAPI.
func (s *Settings) UsesKerberos() bool {
	_, ok := s.SASL().(*gssapiMechanism)
	return ok
}

// RefreshTickets obtains Kerberos tickets for the hosts in advance, and replaces each ticket after half of its lifetime. It sends at least one request,
// and fails if no KDC responds (ErrNoKDC) or if it cannot obtain a TGT. A rejected service ticket is reported by the connection that needs it.
// RefreshTickets must not be called concurrently.
func (s *Settings) RefreshTickets(ctx context.Context, hosts []string) error {
	k, ok := s.SASL().(*gssapiMechanism)
	if !ok || len(hosts) == 0 {
		return nil
	}
	err := k.refresh(ctx, hosts)
	k.kdcDown.Store(errors.Is(err, ErrNoKDC))
	return err
}

// renewals holds the times at which RefreshTickets replaces tickets.
type renewals struct {
	tgt    time.Time
	byHost map[string]time.Time
}

// rejectedRetry is the delay after the KDC has rejected a request for a ticket that no connection needs yet.
const rejectedRetry = 5 * time.Minute

func halfwayTo(expiry time.Time) time.Time { return time.Now().Add(time.Until(expiry) / 2) }

func (k *gssapiMechanism) refresh(ctx context.Context, hosts []string) error {
	k.mu.Lock()
	tgt := k.tgt
	k.mu.Unlock()
	if tgt == nil || !time.Now().Before(k.renewAt.tgt) { // A service ticket expires no later than the TGT that it was issued for.
		var err error
		if tgt, err = k.getTGT(ctx); err != nil {
			return fmt.Errorf("get a TGT with %s: %w", cmp.Or(k.keytab, k.cache), err)
		}
		k.setTGT(tgt)
		k.renewAt = renewals{tgt: halfwayTo(tgt.Expires), byHost: map[string]time.Time{}}
	}
	for i, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if host = strings.ToLower(host); i > 0 && time.Now().Before(k.renewAt.byHost[host]) {
			continue
		}
		switch t, err := k.followReferrals(ctx, tgt, host); {
		case err == nil:
			k.set(host, ticket{Ticket: t})
			k.renewAt.byHost[host] = halfwayTo(t.Expires)
		case errors.Is(err, ErrNoKDC):
			return err
		default:
			k.renewAt.byHost[host] = time.Now().Add(rejectedRetry)
		}
	}
	return nil
}
