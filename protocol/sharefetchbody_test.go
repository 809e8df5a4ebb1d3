package protocol

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendShareFetch must produce the same bytes as kmsg for every served version.
func TestAppendShareFetchAgreesWithKmsg(t *testing.T) {
	r := rand.New(rand.NewPCG(78, 932))
	api, _ := Lookup(78)
	for version := api.Min; version <= api.Max; version++ {
		for range 300 {
			resp := kmsg.NewPtrShareFetchResponse()
			fill(r, reflect.ValueOf(resp), 0)
			resp.SetVersion(version)
			var sources []Source
			for i := range resp.Topics {
				for j := range resp.Topics[i].Partitions {
					p := &resp.Topics[i].Partitions[j]
					if p.Records == nil {
						p.Records = []byte{}
					}
					if r.IntN(3) == 0 {
						sources = append(sources, nil)
					} else {
						sources = append(sources, memory(p.Records))
					}
				}
			}
			var body Body
			AppendShareFetch(&body, resp, sources)
			if got, want := flat(&body), resp.AppendTo(nil); !bytes.Equal(got, want) {
				t.Fatalf("version %d:\n%x\n%x\n%+v", version, got, want, resp)
			}
		}
	}
}
