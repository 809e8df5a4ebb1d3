package protocol

import (
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newer holds the maximum versions that Apache Kafka 4.4 added.
var newer = map[Key]int16{KeyAPIVersions: 5, Key(kmsg.UnregisterController): 0}

// With all APIs bound, a controller listener advertises the same versions as a recorded Apache Kafka 4.3.1 controller, except for those added since.
func TestAdvertisedVersionsMatchApacheKafka(t *testing.T) {
	data, err := os.ReadFile("testdata/frames.txt")
	if err != nil {
		t.Fatal(err)
	}
	var apache kmsg.ApiVersionsResponse
	for line := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(line, "4.3.1 response 18 4 "); ok {
			frame, err := base64.StdEncoding.DecodeString(strings.TrimSpace(rest))
			if err != nil {
				t.Fatal(err)
			}
			apache.Version = 4
			if _, err := ReadResponse(frame, &apache); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(apache.ApiKeys) == 0 {
		t.Fatal("no recorded ApiVersions")
	}
	h := NewHandlers[int](Controller)
	for _, k := range h.Unbound() {
		h.Bind(k, 0)
	}
	if left := h.Unbound(); left != nil {
		t.Errorf("still unbound: %v", left)
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 4, "a", "1"
	ours := make(map[Key]kmsg.ApiVersionsResponseApiKey)
	for _, k := range h.APIVersions(req, Features{}).ApiKeys {
		ours[Key(k.ApiKey)] = k
	}
	for _, want := range apache.ApiKeys {
		k := Key(want.ApiKey)
		if highest, added := newer[k]; added {
			want.MaxVersion = highest
		}
		if got, ok := ours[k]; !ok || got.MinVersion != want.MinVersion || got.MaxVersion != want.MaxVersion {
			t.Errorf("%s: got %+v, Apache Kafka advertises %+v", k, got, want)
		}
		delete(ours, k)
	}
	delete(ours, Key(kmsg.DescribeLogDirs)) // kvorum controllers report their disk usage
	delete(ours, Key(kmsg.UnregisterController))
	for k := range ours {
		t.Errorf("%s is advertised by kvorum but not by Apache Kafka", k)
	}
}
