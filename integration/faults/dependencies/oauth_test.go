//go:build processes

package dependencies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testoauth"
	"kvorum/internal/testkit/testtier"
)

var oauthLogin = fmt.Sprintf(
	"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=%q clientSecret=%q;", testoauth.Client, testoauth.Secret)

func oauthProperties(provider, mechanisms string) map[string]string {
	return map[string]string{
		"sasl.enabled.mechanisms":            mechanisms,
		"sasl.oauthbearer.jwks.endpoint.url": "http://" + provider + "/keys",
		"sasl.oauthbearer.expected.issuer":   testoauth.Issuer,
		"sasl.oauthbearer.expected.audience": testoauth.Audience,
	}
}

// authenticateEverywhere opens a new connection to each broker of the README's cluster.
func authenticateEverywhere(ctx context.Context, d *cluster.Deployment, mechanism sasl.Mechanism) (failures error) {
	dialer := d.Security[1] // The first option is the administrator's mechanism.
	for _, b := range d.Brokers {
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Client), dialer, kgo.SASL(mechanism))
		if err != nil {
			return err
		}
		failures = errors.Join(failures, client.Ping(ctx))
		client.Close()
	}
	return failures
}

func TestIdentityProviderOutage(t *testing.T) {
	testtier.Soak(t)
	provider := testoauth.New(t, time.Hour)
	p := startProxy(t, strings.TrimPrefix(provider.URL, "http://"))
	d := startReference(t, oauthProperties(p.address, "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"))
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "has no signing keys (JWKS) from the OAuth provider",
		use: func(ctx context.Context) error {
			return authenticateEverywhere(ctx, d, oauth.Auth{Token: provider.Sign("orders", nil)}.AsMechanism())
		},
	})
}

func startWithOAuthBetweenNodes(t *testing.T, provider *testoauth.Provider, tokenEndpoint string) *cluster.Deployment {
	properties := oauthProperties(strings.TrimPrefix(provider.URL, "http://"), "SCRAM-SHA-256,SCRAM-SHA-512")
	maps.Copy(properties, saslBetweenNodes("OAUTHBEARER", oauthLogin, testoauth.Client))
	properties["sasl.oauthbearer.token.endpoint.url"] = tokenEndpoint
	return startReference(t, properties)
}

// TestTokenEndpointOutage uses tokens that are due for renewal during each outage, and that outlast it.
func TestTokenEndpointOutage(t *testing.T) {
	testtier.Soak(t)
	provider := testoauth.New(t, 2*time.Minute)
	p := startProxy(t, strings.TrimPrefix(provider.URL, "http://"))
	d := startWithOAuthBetweenNodes(t, provider, strings.Replace(provider.Tokens, p.target, p.address, 1))
	runOutages(t, d, dependency{
		fail: p.fail, hang: p.hang, restore: p.restore, named: "cannot obtain a token", neededToStart: true, unaffected: commitsTransactions(t, d),
	})
}

func TestBrokerWithoutSigningKeysIsUnhealthyButReadyForOtherClients(t *testing.T) {
	ctx := t.Context()
	d := startReference(t, nil)
	n := d.Nodes[0]
	n.Stop(t)
	n.AddProperties(t, oauthProperties(loopback.Address(t), "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"))
	address := n.EnableMetrics(t)
	n.Start(t)
	d.Eventually("the broker is ready", func(context.Context) error {
		resp, err := http.Get("http://" + address + "/ready")
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
	awaitHealthOutput(ctx, t, d, "not healthy", "\nnode 1 has no signing keys")
}

func TestBrokerThatRequiresOAuthIsNotReadyWithoutSigningKeys(t *testing.T) {
	provider := testoauth.New(t, time.Hour)
	p := startProxy(t, strings.TrimPrefix(provider.URL, "http://"))
	p.fail()
	properties := oauthProperties(p.address, "OAUTHBEARER")
	maps.Copy(properties, map[string]string{
		"listener.security.protocol.map":                       "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.mechanism.inter.broker.protocol":                 "OAUTHBEARER",
		"sasl.oauthbearer.token.endpoint.url":                  provider.Tokens,
		"listener.name.plaintext.oauthbearer.sasl.jaas.config": oauthLogin,
	})
	n := cluster.FormatSingleKvorum(t.Context(), t, properties).Server.(*cluster.Node)
	address := n.EnableMetrics(t)
	n.Start(t)
	awaitReadiness := func(want int, text string) {
		cluster.Eventually(t.Context(), t, fmt.Sprintf("/ready returns %d", want), func(ctx context.Context) error {
			status, body, err := cluster.Get(ctx, address, "/ready")
			if err == nil && (status != want || !strings.Contains(body, text)) {
				err = fmt.Errorf("got %d %s", status, body)
			}
			return err
		})
	}
	// The keys must be the only reason, because a node that is starting is not ready either.
	awaitReadiness(http.StatusServiceUnavailable, `["every listener requires OAUTHBEARER, and the OAuth provider's signing keys (JWKS) have not been fetched"]`)
	p.restore()
	awaitReadiness(http.StatusOK, `"ready":true`)
}
