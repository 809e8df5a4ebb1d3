package config

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"testing"
)

func TestParseMatchesJava(t *testing.T) {
	for _, line := range lines(t, "java-properties.txt") {
		var c struct {
			Text, Error string
			Props       map[string]string
		}
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err)
		}
		got, err := Parse(c.Text)
		if (err != nil) != (c.Error != "") {
			t.Errorf("%s: got error %v", line, err)
		}
		if err == nil && !maps.Equal(got.Map(), c.Props) {
			t.Errorf("%s: got %q", line, got.Map())
		}
	}
}

func TestParseRejectsMalformedInput(t *testing.T) {
	for text, want := range map[string]string{
		"\n=b":    "line 2: value without a name",
		"a=\\u12": `line 1: \u is not followed by four hexadecimal digits`,
		"a=\xff":  "line 1 is not valid UTF-8; save the file as UTF-8",
		strings.Repeat("#", maxPropertiesBytes+1): "properties file of 1048577 bytes exceeds the limit of 1048576",
	} {
		if _, err := Parse(text); err == nil || err.Error() != want {
			t.Errorf("%.40q: got error %v, want %s", text, err, want)
		}
	}
}

// TestRepeatedName checks that the last definition wins, keeps its position, and records the earlier lines.
func TestRepeatedName(t *testing.T) {
	got, err := Parse("a=1\\\n2\nb=2\n a : 3\nc=4\na=5")
	want := Properties{{Name: "b", Value: "2", Line: 3, Last: 3}, {Name: "c", Value: "4", Line: 5, Last: 5},
		{Name: "a", Value: "5", Line: 6, Last: 6, Earlier: [][2]int{{1, 2}, {4, 4}}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestParseCountsContinuedLines(t *testing.T) {
	p, err := Parse("a=1\\\n2\\\n3\nb=4")
	if err != nil {
		t.Fatal(err)
	}
	if want := (Property{Name: "b", Value: "4", Line: 4, Last: 4}); !reflect.DeepEqual(p[1], want) || p[0].Line != 1 || p[0].Last != 3 {
		t.Errorf("got %+v, want %+v", p, want)
	}
	if v, ok := p.Get("a"); !ok || v != "123" {
		t.Errorf("got a=%q, want \"123\"", v)
	}
}

// FuzzParse checks that no input causes a panic, and that parsed properties survive a round trip.
func FuzzParse(f *testing.F) {
	f.Add("a=b\\\n  c\n#d\ne\\u0041 = f\\")
	f.Add("process.roles=controller\nnode.id=1\nlisteners=C://:1\ncontroller.listener.names=C")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse(text)
		if err != nil {
			return
		}
		_, _ = ParseNode(p)
		var b strings.Builder
		escape := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\f", `\f`, " ", `\ `, "=", `\=`, ":", `\:`, "#", `\#`, "!", `\!`)
		for _, property := range p {
			b.WriteString(escape.Replace(property.Name) + "=" + escape.Replace(property.Value) + "\n")
		}
		if b.Len() > maxPropertiesBytes {
			return
		}
		again, err := Parse(b.String())
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(p.Map(), again.Map()) {
			t.Fatalf("%q became %q", p.Map(), again.Map())
		}
	})
}

// FuzzValue checks that no value of any config causes a panic, and that an accepted value survives a round trip through String.
func FuzzValue(f *testing.F) {
	f.Add("retention.ms", "-1")
	f.Add("min.cleanable.dirty.ratio", "0x1p-1d")
	f.Add("cleanup.policy", "compact, delete")
	f.Add("share.auto.offset.reset", "by_duration:P1DT2H")
	f.Add("match", "client_id=a{2")
	f.Add("controller.quorum.voters", "1@[::1]:9093")
	f.Fuzz(func(t *testing.T, name, text string) {
		_ = ValidateTopic(map[string]string{name: text}, Layers{})
		_ = ValidateGroup(map[string]string{name: text}, Layers{})
		_ = ValidateClientMetrics("s", map[string]string{name: text})
		_ = ValidateBroker(ScopeCluster, map[string]string{name: text})
		for _, scope := range []Scope{ScopeNode, ScopeTopic, ScopeGroup, ScopeClientMetrics} {
			k, ok := Lookup(scope, name)
			if !ok {
				continue
			}
			v, err := k.Parse(text)
			if err != nil {
				continue
			}
			again, err := k.Parse(v.String())
			if err != nil || again.String() != v.String() {
				t.Fatalf("%s=%q became %q: %v", name, text, v, err)
			}
		}
	})
}
