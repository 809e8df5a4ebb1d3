package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/tokenproof"
)

func TestDescribeConfigsChecksTheTokenSecret(t *testing.T) {
	proof := tokenproof.New("id", image.TokenHMAC([]byte("secret"), "id"))
	for _, tc := range []struct {
		name, secret string
		proof        tokenproof.Proof
		authorized   bool
		want         tokenproof.Result
	}{
		{"same secret", "secret", proof, true, tokenproof.Same},
		{"mistyped secret", "secret2", proof, true, tokenproof.Different},
		{"no secret", "", proof, true, tokenproof.Different},
		{"no proof", "secret", nil, true, tokenproof.NotCompared},
		{"truncated proof", "secret", proof[:10], true, tokenproof.NotCompared},
		{"unauthorized", "secret", proof, false, tokenproof.NotCompared},
	} {
		in, req := newCluster(t, 30).in, kmsg.NewPtrDescribeConfigsRequest()
		in.Settings.DelegationTokenSecret = []byte(tc.secret)
		in.Caller.Allowed = func(int8, int8, string) bool { return tc.authorized }
		tc.proof.AddTo(req)
		if got := tokenproof.ResultOf(DescribeConfigs(in, req)); got != tc.want {
			t.Errorf("%s: got result %d, want %d", tc.name, got, tc.want)
		}
	}
}
