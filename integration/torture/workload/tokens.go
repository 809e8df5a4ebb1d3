//go:build linux

package workload

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// WrongToken is the check that a delegation token has the right dates, and authenticates a client until it expires, but no longer.
const WrongToken timeline.Check = "delegation-token"

// Tokens creates, renews, revokes and uses delegation tokens.
type Tokens struct {
	*objects
	// swept is false for a binary that removes expired tokens only once in a real hour.
	swept  bool
	latest kadm.DelegationToken
}

// NewTokens returns the workload.
func NewTokens(ts *Topics) *Tokens {
	return &Tokens{objects: newObjects(ts), swept: ts.Cluster.Features().Hooks}
}

// Run implements Workload.
func (w *Tokens) Run(ctx context.Context) {
	w.repeat(ctx, 2*time.Second, func(ctx context.Context, client *kgo.Client) {
		if w.change(ctx, kadm.NewClient(client)) != nil {
			w.latest = kadm.DelegationToken{}
		}
	})
}

func (w *Tokens) change(ctx context.Context, admin *kadm.Client) error {
	if _, known := w.lifetimes[w.latest.TokenID]; !known || w.rand.IntN(2) == 0 {
		return w.create(ctx, admin)
	}
	if w.rand.IntN(3) > 0 {
		return w.renew(ctx, admin, age.Day)
	}
	delete(w.lifetimes, w.latest.TokenID)
	_, err := admin.ExpireDelegationToken(ctx, w.latest.HMAC, -time.Millisecond)
	if err == nil {
		w.lifetimes[w.latest.TokenID], w.latest = history.Lifetime{GoneAfter: time.Now()}, kadm.DelegationToken{}
	}
	return err
}

func (w *Tokens) create(ctx context.Context, admin *kadm.Client) (err error) {
	sent := time.Now()
	if w.latest, err = admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); err != nil {
		return fmt.Errorf("create a token: %w", err)
	}
	w.checkDate("issue", w.latest.IssueTimestamp, sent, 0)
	w.checkDate("expiry", w.latest.ExpiryTimestamp, sent, age.Day)
	w.checkDate("maximum", w.latest.MaxTimestamp, sent, age.Week)
	w.expect(w.latest.ExpiryTimestamp)
	return nil
}

func (w *Tokens) renew(ctx context.Context, admin *kadm.Client, period time.Duration) error {
	delete(w.lifetimes, w.latest.TokenID)
	sent := time.Now()
	expiry, err := admin.RenewDelegationToken(ctx, w.latest.HMAC, period)
	if err != nil {
		return fmt.Errorf("renew token %s: %w", w.latest.TokenID, err)
	}
	if !expiry.Equal(w.latest.MaxTimestamp) {
		w.checkDate("renewed expiry", expiry, sent, period)
	}
	if time.Since(sent) < retryTime {
		w.expect(expiry)
	}
	return nil
}

func (w *Tokens) expect(expiry time.Time) {
	lifetime := history.Lifetime{ExistsUntil: expiry.Add(-time.Second)}
	if w.swept {
		lifetime.GoneAfter = expiry.Add(age.Day)
	}
	w.lifetimes[w.latest.TokenID] = lifetime
}

// checkDate requires a date to be a period after the request, by any node's clock.
func (w *Tokens) checkDate(name string, date, sent time.Time, period time.Duration) {
	slow, fast := w.cluster.ClockErrors(sent)
	if at := date.Add(-period); sent.Sub(at) > slow+time.Second || time.Until(at) > fast+time.Second {
		w.cluster.Site.Timeline.Fail(WrongToken, "the %s time of token %s is %v after the request, and not %v", name, w.latest.TokenID, date.Sub(sent), period)
	}
}

// Audit implements Workload.
func (w *Tokens) Audit(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.compareMetadata(ctx, "delegation tokens", func(ctx context.Context, broker kmsg.Requestor) (map[string]bool, error) {
		response, err := kmsg.NewPtrDescribeDelegationTokenRequest().RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		present := map[string]bool{}
		for _, token := range response.TokenDetails {
			present[token.TokenID] = true
		}
		return present, kerr.ErrorForCode(response.ErrorCode)
	})
	if err := site.RetryFor(ctx, ProgressTimeout, w.useUntilExpiry); err != nil {
		w.cluster.Site.Timeline.Fail(WrongToken, "%v", err)
	}
}

func (w *Tokens) useUntilExpiry(ctx context.Context) error {
	client := w.cluster.NewClient()
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := w.create(ctx, admin); err != nil {
		return err
	}
	if err := w.awaitAuthentication(ctx, nil); err != nil {
		return err
	}
	if err := w.renew(ctx, admin, time.Millisecond); err != nil {
		return err
	}
	return w.awaitAuthentication(ctx, kerr.SaslAuthenticationFailed)
}

func (w *Tokens) awaitAuthentication(ctx context.Context, want error) error {
	login := scram.Auth{User: w.latest.TokenID, Pass: base64.StdEncoding.EncodeToString(w.latest.HMAC), IsToken: true}.AsSha512Mechanism()
	return site.RetryFor(ctx, requestTimeout, func(ctx context.Context) error {
		client := w.cluster.NewClientAs(login)
		defer client.Close()
		for i, broker := range client.SeedBrokers() {
			if _, err := broker.Request(ctx, kmsg.NewPtrDescribeClusterRequest()); !errors.Is(err, want) {
				return fmt.Errorf("authentication with token %s at %s: got error %s, want %s",
					w.latest.TokenID, w.cluster.Bootstrap()[i], fmt.Sprint(err), fmt.Sprint(want))
			}
		}
		return nil
	})
}
