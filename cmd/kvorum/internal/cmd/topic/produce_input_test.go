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
		{`%v{json}\n`, "\xff\xfe1\x00\r\x00\n\x00", `=1 EOF`},
		{`%v{json}`, "12", `=12 EOF`},
		{`%v{json}\n`, "{}\n\n", `={} EOF`},
		{`%k %v{json}`, "a {}\nb []\n", `a={} b=[] EOF`},
		{`%v{json}`, "{}\n{\nx}\n\n", `={} line 3: invalid input 'x'`},
		{`%v{json}`, "{}\n{", `={} line 3: unexpected EOF`},
		{`%v\n`, " a\n\n", `= a = EOF`},
	} {
		in, err := newRecordInput(strings.NewReader(c.input), c.format, false, inputLimit(1))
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

func TestInputIsLimitedForEachRecord(t *testing.T) {
	const records = 10_000
	in, err := newRecordInput(strings.NewReader(strings.Repeat("short\n", records)+strings.Repeat("x", 1<<20)), `%v\n`, false, 16<<10)
	read := -1
	for ; err == nil; read++ {
		_, err = in.next()
	}
	if read != records || !strings.Contains(err.Error(), "no record ends within") {
		t.Errorf("got %v after %d records", err, read)
	}
}

func TestOnlyAFirstFieldWithASchemaMakesTheInputText(t *testing.T) {
	for format, isText := range map[string]bool{`%v\n`: true, `%k %v\n`: false} {
		f := produceFlags{format: format, schemas: produceSchemas{value: "topic"}}
		f.produce.Topic = "orders"
		read, err := f.reader(strings.NewReader("\xff\xfe1\x00 \x002\x00"))
		if err != nil {
			t.Fatal(err)
		}
		if r, err := read(); isText != (err == nil) || isText && string(r.Value) != "1 2" {
			t.Errorf("%s: got %+v, %v", format, r, err)
		}
	}
}
