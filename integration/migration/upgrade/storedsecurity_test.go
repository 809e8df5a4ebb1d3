//go:build processes

package upgrade

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var reader = scram.Auth{User: "reader", Pass: "stored-password"}

const (
	// readerQuota is the reader's consumer_byte_rate.
	readerQuota = 123_456_789
	// loginPort is the offset of a broker's SASL port.
	loginPort = 3
)

// securityProperties apply ACLs only to the SASL listener, and keep delegation tokens from expiring.
var securityProperties = map[string]string{
	"sasl.enabled.mechanisms":          "SCRAM-SHA-256",
	"authorizer.class.name":            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users":                      "User:ANONYMOUS",
	"delegation.token.secret.key":      "stored",
	"delegation.token.max.lifetime.ms": "3000000000000",
	"delegation.token.expiry.time.ms":  "3000000000000",
}

// loginAs returns a client of the SASL listener.
func (s *storedCluster) loginAs(user scram.Auth, options ...kgo.Opt) *kgo.Client {
	return s.NewClient(append(options, kgo.SeedBrokers(s.address(s.Brokers[0].ID, loginPort)), kgo.SASL(user.AsSha256Mechanism()))...)
}

// writeSecurity stores a SCRAM user with a quota and a delegation token, and an ACL that allows the user to read one topic.
func writeSecurity(s *storedCluster) {
	s.create("readable")
	s.produce("readable", 0, 1)
	users, err := s.Admin().AlterUserSCRAMs(s.ctx, nil, []kadm.UpsertSCRAM{
		{User: reader.User, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: reader.Pass},
	})
	s.NoError(errors.Join(err, users.Error()))
	acls, err := s.Admin().CreateACLs(s.ctx,
		kadm.NewACLs().Allow("User:"+reader.User).AllowHosts("*").Topics("readable").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	s.NoError(err)
	s.NoError(acls[0].Err)
	quotas, err := s.Admin().AlterClientQuotas(s.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &reader.User}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: readerQuota}},
	}})
	s.NoError(err)
	s.NoError(quotas[0].Err)
	s.Eventually("a delegation token", func(ctx context.Context) error {
		_, err := kadm.NewClient(s.loginAs(reader)).CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		return err
	})
}

// checkSecurity logs in with the password and with the token.
func checkSecurity(s *storedCluster) {
	tokens, err := kadm.NewClient(s.loginAs(reader)).DescribeDelegationTokens(s.ctx)
	if err != nil || len(tokens) != 1 {
		s.t.Fatalf("the user has %d delegation tokens: %v", len(tokens), err)
	}
	token := scram.Auth{User: tokens[0].TokenID, Pass: base64.StdEncoding.EncodeToString(tokens[0].HMAC), IsToken: true}
	for _, user := range []scram.Auth{reader, token} {
		s.expectFrom(s.loginAs(user, kgo.ConsumeTopics("readable")), offsetRange(0, 1))
		if topics, err := kadm.NewClient(s.loginAs(user)).ListTopics(s.ctx, "orders"); !errors.Is(errors.Join(err, topics.Error()), kerr.TopicAuthorizationFailed) {
			s.t.Errorf("%s can describe a topic without an ACL: %v, %v", user.User, topics, err)
		}
	}
	s.Await(s.ctx, "kvorum quota list -o json", fmt.Sprint(readerQuota))
}
