package link

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func TestPeerCannotDemandEndlessHashing(t *testing.T) {
	c := &Conn{securedConn: &securedConn{mechanism: scram.Auth{}.AsSha256Mechanism()}}
	for challenge, accepted := range map[string]bool{"r=a,s=b,i=16384": true, "v=proof": true, "r=a,s=b,i=2000000000,x=y": false} {
		if err := c.checkIterations([]byte(challenge)); (err == nil) != accepted {
			t.Errorf("%s: got error %v", challenge, err)
		}
	}
}
