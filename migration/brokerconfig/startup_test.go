package brokerconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/config/external"
)

func TestConversionReportsWhatWouldStopTheBroker(t *testing.T) {
	t.Setenv("CONVERT_NUMBER", "7")
	t.Setenv("CONVERT_WORD", "hunter2")
	const base = "broker.id=1\nlisteners=PLAINTEXT://:9092\nconfig.providers=env\nconfig.providers.env.class=" + config.EnvironmentProvider + "\n"
	const tiered = "remote.log.storage.system.enable=true\nremote.log.storage.manager.impl.prefix=aiven.\n" +
		"aiven.storage.backend.class=io.aiven.kafka.tieredstorage.storage."
	for _, c := range []struct {
		line    string
		files   error
		note    string
		refused bool
	}{
		{line: "num.replica.fetchers=${env:CONVERT_NUMBER}"},
		{line: "num.replica.fetchers=${env:CONVERT_WORD}", note: "Not a number", refused: true},
		{line: "num.replica.fetchers=${env:CONVERT_UNSET}", note: "is not set", refused: true},
		{line: "ssl.key.password=${env:CONVERT_UNSET}", note: "not checked"},
		{line: "group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor"},
		{line: "group.consumer.assignors=range,a.B", note: "assignor a.B", refused: true},
		{line: "group.streams.assignors=a.B", note: "assignor a.B", refused: true},
		{line: tiered + "filesystem.FileSystemStorage\naiven.storage.root=/remote\naiven.chunk.size=${env:CONVERT_NUMBER}"},
		{line: tiered + "azure.AzureBlobStorage", note: "needs a container", refused: true},
		{line: tiered + "azure.AzureBlobStorage\naiven.storage.azure.container.name=box\naiven.storage.azure.account.name=acc\n" +
			"aiven.storage.azure.account.key=${env:CONVERT_UNSET}", note: "not checked"},
		{line: tiered + "azure.AzureBlobStorage\naiven.storage.azure.container.name=box\naiven.storage.azure.connection.string=${env:CONVERT_UNSET}",
			note: "not checked"},
		{files: fs.ErrNotExist, note: "not checked"},
		{files: errors.New("unsupported key"), note: "unsupported key", refused: true},
	} {
		r, err := Convert(base+c.line, Options{
			Target: Kvorum, ID: -1, Controllers: "c:9093", Providers: external.NewProvider, CheckFiles: func(*config.Listener) error { return c.files },
		})
		if err != nil {
			t.Fatal(err)
		}
		notes := fmt.Sprint(r.Notes)
		if (r.Text == "") != c.refused || !strings.Contains(notes, c.note) || strings.Contains(notes, "hunter2") || !c.refused && !strings.Contains(r.Text, c.line) {
			t.Errorf("%+v: notes %s, file %q", c, notes, r.Text)
		}
	}
}

func TestAddressOfTheRemoteLogMetadataNeedsConfirmation(t *testing.T) {
	const base = "broker.id=1\nlisteners=PLAINTEXT://:9092\n"
	const tiered = base + "remote.log.storage.system.enable=true\nkvorum.remote.storage.url=file:///remote\n"
	const common = "rlmm.config.remote.log.metadata.common.client.bootstrap.servers"
	for _, c := range []struct {
		file, key string
		target    Target
		allow     []string
		want      Action
	}{
		{tiered, common, Kvorum, nil, Refused},
		{tiered, "rlmm.config.remote.log.metadata.producer.bootstrap.servers", Kvorum, nil, Refused},
		{tiered + "remote.log.metadata.manager.impl.prefix=meta.\n", "meta.remote.log.metadata.consumer.bootstrap.servers", Kvorum, nil, Refused},
		{tiered, common, Kvorum, []string{common}, Dropped},
		{tiered, common, ApacheKRaft, nil, Kept},
		{base, common, Kvorum, nil, Kept},
		{tiered, "rlmm.config.remote.log.metadata.common.client.client.id", Kvorum, nil, Kept},
	} {
		r, err := Convert(c.file+c.key+"=other:9092\n", Options{Target: c.target, ID: -1, Controllers: "c:9093", Allow: c.allow})
		if err != nil {
			t.Fatal(err)
		}
		n := r.Notes[slices.IndexFunc(r.Notes, func(n Note) bool { return n.Key == c.key })]
		if n.Action != c.want || (r.Text == "") != (c.want == Refused) || strings.Contains(n.Why, "own cluster") != (c.want != Kept) {
			t.Errorf("%+v: notes %+v", c, r.Notes)
		}
	}
}
