package consumer

import (
	"strings"
	"testing"

	"kvorum/protocol/errcode"
)

func TestCheckExpression(t *testing.T) {
	for e, why := range map[string]string{
		"orders-.*": "", "a|b|c": "", "(": "missing closing )", "[a": "missing closing ]", "*": "missing argument to repetition operator",
		strings.Repeat("a", maxExpression+1): "the pattern is too long", "(((a{100}){100}){100})": "invalid repeat count",
		strings.Repeat("(a{1000})", 70): "the pattern has too many repetitions; use smaller repeat counts",
	} {
		err := CheckExpression(e)
		if why == "" {
			if err != nil {
				t.Errorf("%s: %v", e, err)
			}
			continue
		}
		code, text := errcode.From(err)
		if code != errcode.InvalidRegularExpression || !strings.HasSuffix(*text, " is not a valid regular expression: "+why+".") {
			t.Errorf("%.40s: %v %.300s", e, code, *text)
		}
	}
}
