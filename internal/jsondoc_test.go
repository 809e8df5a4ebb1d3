package internal_test

import (
	"errors"
	"strings"
	"testing"

	"kvorum/internal/bounded/jsondoc"
)

func TestEveryMethodAppliesTheLimits(t *testing.T) {
	limits := jsondoc.Limits{Bytes: 30, Elements: 4, Depth: 2}
	for text, want := range map[string]string{
		`[1,2,3,4]`: "", `[1,2,3,4,5]`: "elements", `{"a":[1],"b":[2]}`: "", `[{},{},{}]`: "elements", `[[[]]]`: "levels of nesting",
		`"[[[,,,,,\"[[[,,,,,"`: "", `["\\",[[]]]`: "levels of nesting", "1" + strings.Repeat(" ", 29): "", "1" + strings.Repeat(" ", 30): "bytes",
	} {
		data := []byte(text)
		for i, err := range []error{
			limits.Decode(data, new(any)), limits.DecodeStrict(data, new(any)), limits.NewDecoder(data).Decode(new(any)),
			limits.Read(strings.NewReader(text), new(any)),
		} {
			if exceeded, ok := errors.AsType[*jsondoc.LimitError](err); ok && exceeded.Unit != want || !ok && (err != nil || want != "") {
				t.Errorf("%s, method %d: got %v, want the limit on %q", text, i, err, want)
			}
		}
	}
}

func TestDecodeStrict(t *testing.T) {
	for text, valid := range map[string]bool{`{"a":1} `: true, `{"b":1}`: false, `{"a":1}{}`: false, ``: false} {
		if err := jsondoc.Large().DecodeStrict([]byte(text), new(struct{ A int })); (err == nil) != valid {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
