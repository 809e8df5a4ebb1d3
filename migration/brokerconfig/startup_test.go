package brokerconfig

import (
	"errors"
	"fmt"
	"io/fs"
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
		{line: tiered + "azure.AzureBlobStorage", note: "Azure Blob Storage is not supported", refused: true},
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
