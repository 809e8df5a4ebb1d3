package console_test

import (
	"math"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

func TestQuantitiesAreReadable(t *testing.T) {
	for want, got := range map[string]widget.Quantity{
		"-1,234,567": widget.Grouped(-1234567), "999": widget.Grouped(999), "-": widget.Size(-1), "1023 B": widget.Size(1023),
		"1 GiB": widget.Size(1 << 30), "1 MiB": widget.Size(1<<20 - 1),
		"1.5 KiB": widget.Size(1536), "8 EiB": widget.Size(math.MaxInt64), "0 ms": widget.Duration(0),
		"7 d": widget.Duration(604_800_000), "1 h 30 min": widget.Duration(5_400_000),
		"1 s 500 ms": widget.Duration(1500), "1 d": widget.Duration(86_400_001),
	} {
		if got.String() != want {
			t.Errorf("%d is shown as %q, want %q", got.Value, got, want)
		}
	}
}

func TestTablesSortAllRowsBeforePaging(t *testing.T) {
	var rows [][]markup.Part
	for i := range int64(2*widget.PageRows + 1) {
		rows = append(rows, []markup.Part{widget.Link(string(markup.Number(i)), "brokers"), markup.Parts{widget.Bar(1, 2, ""), widget.Size(i * 100)}})
	}
	columns := append(widget.TextColumns("Broker"), widget.NumberColumns("Log size")...)
	for _, c := range []struct{ query, first, want string }{
		{"", "0", `href="?t.sort=-log-size"`},
		{"t.sort=-log-size&q=x", "100", `aria-sort="descending"><a href="?q=x&amp;t.sort=log-size"`},
		{"t.sort=broker&t.from=50", "50", "51 to 100 of 101"},
		{"t.sort=-broker&t.from=9999", "0", "101 to 101 of 101"},
		{"t.sort=nope&t.from=-3&sort=-broker", "0", "1 to 50 of 101"},
	} {
		query, err := url.ParseQuery(c.query)
		if err != nil {
			t.Fatal(err)
		}
		page := string(markup.Inner("", widget.PagingOf(query, "t").Table("Brokers", "", columns, rows)))
		if first := regexp.MustCompile(`/brokers">(\d+)`).FindStringSubmatch(page)[1]; first != c.first || !strings.Contains(page, c.want) {
			t.Errorf("?%s: the first row is %s, want %s on a page with %s: %s", c.query, first, c.first, c.want, page)
		}
	}
}

func TestConfigValuesUseTheUnitOfTheirName(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", "604800000", "7 d"}, {"retention.ms", "-1", "unlimited"}, {"retention.bytes", "-1", "unlimited"},
		{"log.retention.hours", "168", "7 d"}, {"flush.messages", "9223372036854775807", "unlimited"}, {"segment.bytes", "1073741824", "1 GiB"},
		{"local.retention.ms", "-2", "same as retention.ms"}, {"producer_byte_rate", "1048576", "1 MiB/s"}, {"min.insync.replicas", "2", "2"},
		{"socket.send.buffer.bytes", "-1", "-1"}, {"log.roll.hours", "9223372036854775806", "9223372036854775806"}, {"retention.ms", "soon", "soon"},
	} {
		if got := widget.ConfigValue(c[0], c[1]); got != c[2] {
			t.Errorf("%s=%s is shown as %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
