package changetext

import (
	"testing"

	"kvorum/console/widget"
	"kvorum/metadatalog/record"
)

// TestHistoryDescribesMirrors replays one story, so each row sees the values of the rows above it. An empty value removes the entry.
func TestHistoryDescribesMirrors(t *testing.T) {
	h := NewHistory("/", widget.ConfigValue)
	const topic, partition = `{"name":"orders","mirror":"m",`, "Partition 3 of the mirror topic with ID id: "
	for _, c := range []struct{ path, value, want string }{
		{"mirrors/m", `{"source":["a:1","b:1"],"topics":"o.*","paused":true}`, "Mirror m created for topics o.* from a:1,b:1, paused"},
		{"mirror.credentials/m%2Fsasl.jaas.config", record.Redacted, "Mirror m: client property sasl.jaas.config set, value hidden"},
		{"mirrors/m", `{"source":["a:1","b:1"],"topics":"o.*"}`, "Mirror m resumed"},
		{"mirrors/m", `{"source":["a:1","b:1"],"topics":".*","bytes_per_second":5}`, `Mirror m changed: bytes_per_second 5; topics "o.*" → ".*"`},
		{"mirror.topics/id", topic + `"phase":"mirroring"}`, "Mirror m: topic orders was added, and is read-only"},
		{"mirror.topics/id", topic + `"phase":"mirroring","paused":true}`, "Mirror m: topic orders was paused"},
		{"mirror.topics/id", topic + `"phase":"mirroring","attempt":1}`, "Mirror m: topic orders was resumed"},
		{"mirror.topics/id", topic + `"phase":"mirroring","attempt":1,"configs":{"a":"b"}}`, "Mirror m: topic orders has other configs at the source"},
		{"mirror.partitions/id:3", `{"truncate":{"offset":7}}`, partition + "truncation to offset 7 requested"},
		{"mirror.partitions/id:3", `{"truncate":{"offset":7},"accept_gap_at":9}`, partition + "gap accepted at offset 9"},
		{"mirrors/m", `{"ended":true}`, "Mirror m ended, and adds no more topics"},
		{"mirror.topics/id", topic + `"phase":"sealing","failover":true}`, "Mirror m: topic orders is being failed over"},
		{"mirror.partitions/id:3", `{"stop":{"end_offset":12,"aborted_count":1}}`, partition + "sealed at offset 12, with 1 aborted transaction"},
		{"mirror.topics/id", topic + `"phase":"promoted"}`, "Mirror m: topic orders was promoted, and accepts writes"},
		{"mirror.topics/id", "", "Mirror entry of topic orders removed"},
		{"mirror.credentials/m%2Fsasl.jaas.config", "", "Mirror m: client property sasl.jaas.config removed"},
		{"mirrors/m", "", "Mirror m deleted"},
	} {
		r := &record.ConfigRecord{}
		if c.value != "" {
			r.Value = &c.value
		}
		if e, _ := h.Apply("/configs/controller/"+c.path, jsonOf(r)); e.String() != c.want {
			t.Errorf("%s = %s:\ngot  %s\nwant %s", c.path, c.value, e, c.want)
		}
	}
}
