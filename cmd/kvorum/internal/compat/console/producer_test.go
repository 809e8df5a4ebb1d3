package console

import (
	"fmt"
	"strings"
	"testing"
	"testing/iotest"
)

// TestLineReader checks that lines are parsed into records as in Apache Kafka's LineMessageReader.
func TestLineReader(t *testing.T) {
	for _, c := range []struct {
		name, properties, line string
		want                   string // the key, value and headers, or the error
	}{
		{"value", "", "a\tb", `nil "a\tb" []`},
		{"key", "parse.key=true", "k\tv\tw", `"k" "v\tw" []`},
		{"separator", "parse.key=true,key.separator=::", "k::v", `"k" "v" []`},
		{"empty value", "parse.key=true", "k\t", `"k" "" []`},
		{"no key", "parse.key=true", "v", "No key separator found on line number 1: 'v'"},
		{"no key, error ignored", "parse.key=true,ignore.error=true", "v", `nil "v" []`},
		{"null", "parse.key=TRUE,null.marker=NULL", "NULL\tNULL", `nil nil []`},
		{"headers", "parse.headers=true,parse.key=true", "a:1,b:\tk\tv", `"k" "v" [a="1" b=""]`},
		{"null headers", "parse.headers=true,null.marker=-", "-\tv", `nil "v" []`},
		{"null in a header", "parse.headers=true,null.marker=-", "a:-\tv", `nil "v" [a=nil]`},
		{"header without value", "parse.headers=true", "a\tv", "No header key separator found in pair 'a' on line number 1"},
		{"equal separators", "headers.separator=:", "", "headers.separator and headers.key.separator may not be equal"},
	} {
		properties, err := withPropertyArgs(nil, strings.FieldsFunc(c.properties, func(r rune) bool { return r == ',' }))
		if err != nil {
			t.Fatal(err)
		}
		reader, err := newLineReader("t", properties)
		got := ""
		if err == nil {
			r, failed := reader.record(c.line)
			if err = failed; err == nil {
				var headers []string
				for _, h := range r.Headers {
					headers = append(headers, h.Key+"="+quoted(h.Value))
				}
				got = fmt.Sprintf("%s %s %v", quoted(r.Key), quoted(r.Value), headers)
			}
		}
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	in := lines(iotest.OneByteReader(strings.NewReader("a\r\nb\rc\n\nd")), maxLineBytes)
	var found []string
	for in.Scan() {
		found = append(found, in.Text())
	}
	if got := fmt.Sprintf("%q", found); got != `["a" "b" "c" "" "d"]` {
		t.Errorf("got lines %s", got)
	}
}

func quoted(b []byte) string {
	if b == nil {
		return "nil"
	}
	return fmt.Sprintf("%q", b)
}
