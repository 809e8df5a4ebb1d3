package topic

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhiteSpaceAfterJSONIsNotARecord(t *testing.T) {
	for _, c := range []struct{ format, input, want string }{
		{`%v{json}`, "{\n \"a\": 1\n}\n", `={"a":1} EOF`},
		{`%v{json}`, "\ufeff{}\r\n1 2 \r\n\r\n", `={} =1 =2 EOF`},
		{`%v{json}`, "12", `=12 EOF`},
		{`%v{json}\n`, "{}\n\n", `={} EOF`},
		{`%k %v{json}`, "a {}\nb []\n", `a={} b=[] EOF`},
		{`%v{json}`, "{}\n{\nx}\n\n", `={} line 3: invalid input 'x'`},
		{`%v{json}`, "{}\n{", `={} line 3: unexpected end of JSON input`},
		{`%v\n`, " a\n\n", `= a = EOF`},
	} {
		in, err := newRecordInput(strings.NewReader(c.input), c.format)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		r, err := in.next()
		for ; err == nil; r, err = in.next() {
			got += fmt.Sprintf("%s=%s ", r.Key, r.Value)
		}
		if got += err.Error(); got != c.want {
			t.Errorf("%s of %q: got %q, want %q", c.format, c.input, got, c.want)
		}
	}
}
