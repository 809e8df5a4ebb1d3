package console_test

import (
	"html"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/console/configform"
	"kvorum/console/markup"
)

// inputPrefix is the value that package configform must use.
const inputPrefix = "config."

func TestInputsAcceptUnits(t *testing.T) {
	for _, c := range []struct{ name, input, want string }{
		{"retention.ms", "7 d", "604800000"}, {"retention.ms", "1h30m", "5400000"}, {"retention.ms", "1.5 Hours", "5400000"}, {"retention.ms", "-1", "-1"},
		{"retention.ms", "250", "250"}, {"log.retention.hours", "2 w", "336"}, {"retention.bytes", "1 GiB", "1073741824"}, {"retention.bytes", "5mb", "5000000"},
		{"leader.replication.throttled.rate", "1 MiB/s", "1048576"}, {"retention.ms", "9223372036854775807", "9223372036854775807"},

		{"retention.ms", "1 GiB", "must be a duration"}, {"retention.ms", "-1 d", "must be a duration"}, {"retention.ms", "1 h 30", "must be a duration"},
		{"retention.ms", strings.Repeat("1s", 1000), "must be a duration"}, {"retention.bytes", "1 G", "must be a size"}, {"retention.ms", "1e3", "must be a whole"},
		{"log.retention.hours", "90 min", "must be a whole number of hours"}, {"retention.ms", "9223372036854775807 d", "must be between"},
		{"flush.messages", "1 d", "must be a whole"}, {"retention.ms", "6M", "must be a duration"},
	} {
		s := configform.Form{{Name: c.name, Type: kmsg.ConfigTypeLong}}.Read(url.Values{inputPrefix + c.name: {c.input}})
		got, err := s.Set[c.name], s.Err()
		if err != nil && !strings.HasPrefix(err.Error(), "invalid "+c.name+": "+c.want) || err == nil && got != c.want {
			t.Errorf("%s=%.40s: got %q, %v; want %s", c.name, c.input, got, err, c.want)
		}
	}
}

var inputValue = regexp.MustCompile(`<input[^>]* name="config\.[^>]* value="([^"]*)"`)

// inputText returns the text that a browser shows in the input of a field.
func inputText(t *testing.T, field configform.Field) string {
	t.Helper()
	page := string(markup.Inner("", configform.Form{field}.Render(new(configform.Submission), nil)))
	match := inputValue.FindStringSubmatch(page)
	if match == nil {
		t.Fatalf("no input in %s", page)
	}
	return html.UnescapeString(match[1])
}

// FuzzInputsPreserveValues checks that every value survives the round trip through an input, whose line breaks and outer spaces are lost.
func FuzzInputsPreserveValues(f *testing.F) {
	for i, text := range []string{"", " a", "a\r\nb", `"quoted"`, "\xff\x00", "<b>"} {
		f.Add(text, []int64{0, -1, 1048588, 604800000, 1 << 62, 1<<63 - 1}[i])
	}
	f.Fuzz(func(t *testing.T, text string, n int64) {
		number := strconv.FormatInt(n, 10)
		for _, field := range []configform.Field{
			{Name: "x", Type: kmsg.ConfigTypeString, Value: &text}, {Name: "x.ms", Type: kmsg.ConfigTypeLong, Value: &number},
			{Name: "x.minutes", Type: kmsg.ConfigTypeLong, Value: &number}, {Name: "x.bytes", Type: kmsg.ConfigTypeLong, Value: &number},
		} {
			field.Overridden = true
			input := strings.ToValidUTF8(strings.NewReplacer("\r", "", "\n", "").Replace(inputText(t, field)), "?")
			if s := (configform.Form{field}).Read(url.Values{inputPrefix + field.Name: {input}}); len(s.Set)+len(s.Remove) > 0 || s.Err() != nil {
				t.Errorf("%s=%q is shown as %q and read as %v, %v, %v", field.Name, *field.Value, input, s.Set, s.Remove, s.Err())
			}
		}
	})
}

func TestInheritedValuesAreConvertedToTheConfigsUnit(t *testing.T) {
	f := configform.ForTopic([]cluster.ConfigDescription{{
		Key: "retention.ms", Value: new("5"), Source: kmsg.ConfigSourceDynamicTopicConfig, Documentation: "Use <code>a</code> &amp; <name>.<p>More.</p>",
		Synonyms: []cluster.ConfigSynonym{
			{Key: "retention.ms", Value: new("5"), Source: kmsg.ConfigSourceDynamicTopicConfig},
			{Key: "log.retention.minutes", Value: new("2"), Source: kmsg.ConfigSourceStaticBrokerConfig},
			{Key: "log.retention.hours", Value: new("168"), Source: kmsg.ConfigSourceDefaultConfig},
		},
	}})[0]
	if !f.Overridden || *f.Inherited != "120000" || *f.Default != "604800000" || f.Type != kmsg.ConfigTypeLong || f.Description != "Use a & <name>. More." {
		t.Errorf("got %+v, inherited %s, default %s", f, *f.Inherited, *f.Default)
	}
}

func TestRiskyEditsHaveWarnings(t *testing.T) {
	for _, c := range []struct{ name, value, inherited, input, want string }{
		{"retention.ms", "9", "7", "8", "Lowering"}, {"retention.ms", "9", "7", "", "Lowering"}, {"log.retention.bytes", "-1", "-1", "5", "Lowering"},
		{"retention.ms", "9", "7", "10", ""}, {"retention.ms", "9", "7", "-1", ""}, {"retention.ms", "9", "-1", "", ""}, {"delete.retention.ms", "9", "7", "8", ""},
		{"cleanup.policy", "compact", "delete", "", "policy delete"}, {"cleanup.policy", "delete", "delete", "compact,delete", "policy compact"},
		{"cleanup.policy", "compact,delete", "delete", "compact", ""}, {"listener.name.a.max.connections", "9", "7", "8", "lock out"},
	} {
		form := configform.Form{{Name: c.name, Value: &c.value, Inherited: &c.inherited, Overridden: true}}
		got := form.Read(url.Values{inputPrefix + c.name: {c.input}}).Risks()
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestSensitiveOverridesAreKeptAndRedacted(t *testing.T) {
	form := configform.Form{{Name: "key.password", Sensitive: true, Overridden: true}}
	for _, s := range []*configform.Submission{form.Read(url.Values{"config.key.password": {""}}), form.Replace(map[string]string{"key.password": ""})} {
		if len(s.Set)+len(s.Remove) > 0 {
			t.Errorf("an empty input sets %v and removes %v", s.Set, s.Remove)
		}
	}
	s := form.Read(url.Values{"config.key.password": {"s3cr3t"}})
	if got := s.Reject("Invalid value s3cr3t for configuration key.password: too short"); strings.Contains(got, "s3cr3t") || s.Err() == nil {
		t.Errorf("got the reason %q and the problems %v", got, s.Err())
	}
}
