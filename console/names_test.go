package console

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestClientChosenNamesStayText also covers the JSON API, because operators read it in a terminal with curl.
func TestClientChosenNamesStayText(t *testing.T) {
	t.Parallel()
	const name = "odd\xff\x1b[2J\u009b\x7f\u202e\r"
	c, s := open(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.options.Access.Brokers...), kgo.ClientID(name))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 2, 0, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), name, offsets); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Headers: []kgo.RecordHeader{{Key: name}}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	_, list := get(t, s, "/groups", c.Token())
	link := regexp.MustCompile(`/groups/odd[^"]*`).FindString(list)
	if !strings.Contains(list, `odd\xff\x1b[2J`) {
		t.Errorf("the group name is not escaped: %q", list)
	}
	control := func(r rune) bool { return r != '\n' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) }
	for _, path := range []string{"/groups", link, "/topics/orders/records", "/clients"} {
		for _, path := range []string{path, "/api/v1" + path} {
			status, text := get(t, s, path, c.Token())
			if status != http.StatusOK || !strings.Contains(text, "odd") || !utf8.ValidString(text) || strings.ContainsFunc(text, control) {
				t.Errorf("%s: %d %q", path, status, text)
			}
		}
	}
	(&apiClient{t, c, s}).do(link+"/seek", url.Values{"to": {"end"}})
}
