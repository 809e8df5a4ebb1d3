package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/scrub"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/scrubbing"
)

func TestBrokerPageShowsCorruption(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := watchCluster(t, 1, kvorumtest.Property("log.dirs", filepath.ToSlash(dir)),
		kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Records: []*kgo.Record{{Value: []byte("an order")}}}))
	segment := filepath.Join(dir, "orders-0", "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	w.check(err)
	data[len(data)-2] ^= 1
	w.check(os.WriteFile(segment, data, 0o600))
	c, err := admin.Connect(t.Context(), w.console.options.Access)
	w.check(err)
	defer c.Close()
	s, err := scrub.Start(t.Context(), c, scrubbing.Query{})
	w.check(err)
	w.check(s.Wait(t.Context(), func() {}))
	page := w.page("/brokers/1")
	for _, want := range []string{"Oldest unscrubbed data", "Repairs since start", "orders-0", "no intact copy of offsets 0-"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
