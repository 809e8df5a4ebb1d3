package metadatalog_test

import (
	"strings"
	"testing"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
)

func TestCaveatsNameIgnoredConfigsAndTieredTopics(t *testing.T) {
	d := image.NewDelta(image.Empty())
	for name, value := range map[string]string{"retention.ms": "5", "remote.copy.lag.ms": "5", "remote.storage.enable": "true"} {
		if err := d.Replay(&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "t", Name: name, Value: &value}); err != nil {
			t.Fatal(err)
		}
	}
	got := zkmode.Caveats(d.Apply(image.Position{Offset: 3, Epoch: 1}))
	if len(got) != 2 || !strings.HasPrefix(got[0], `"remote.copy.lag.ms" of topic t`) || !strings.HasPrefix(got[1], "tiered storage of topic t") {
		t.Errorf("got %q", got)
	}
}
