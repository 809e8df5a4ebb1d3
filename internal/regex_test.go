package internal_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"kvorum/internal/bounded/regex"
)

// maxCaptures is the value that package regex must use.
const maxCaptures = 8

func TestExpensivePatternsAreRejected(t *testing.T) {
	for pattern, want := range map[string]error{
		strings.Repeat("a", int(regex.Remote)+1):            regex.ErrTooLong,
		strings.Repeat("a{1000}", 3300):                     regex.ErrTooManyRepeats,
		"(?:" + strings.Repeat("ab", 100) + "){1000,}":      regex.ErrTooManyRepeats,
		strings.Repeat(`\pL`, 300):                          regex.ErrTooManyClasses,
		"(?i)" + strings.Repeat(`[B-\x{1E942}]`, 5):         regex.ErrTooManyClasses,
		"(?si:[" + strings.Repeat("B-\U0001E942", 5) + "])": regex.ErrTooManyClasses,
	} {
		if _, err := regex.Remote.CompileWhole(pattern); !errors.Is(err, want) {
			t.Errorf("%.40q: got %v, want %v", pattern, err, want)
		}
	}
}

func TestAcceptedPatternsTakeBoundedMemory(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprintf("%04d-%055d", i, i))
	}
	var class []rune
	for i := range rune(20_000) {
		class = append(class, 0x1000+2*i)
	}
	for _, pattern := range []string{
		strings.Join(names, "|"), strings.Repeat("a{0,1000}", 32), strings.Repeat(`\pL`, 256), `\pL{990}`, "(?i)" + strings.Repeat("[а-я]", 100),
		strings.Repeat("(a?)", 16000), "^[" + string(class) + "]{990}$", "(?i)[ab]" + strings.Repeat("|app-订单", 100),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		compiled, err := regex.Remote.CompileWhole(pattern)
		if err != nil {
			t.Fatalf("%.40q: %v", pattern, err)
		}
		compiled.MatchString("aaaa")
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 64<<20 {
			t.Errorf("%.40q allocated %d bytes", pattern, used)
		}
	}
}

func TestCompileWhole(t *testing.T) {
	for pattern, want := range map[string]bool{"a": false, "a|a.b": true, `\Qa.b`: true, `\Qa.`: false, "": false, "(?m)^a.b$": true} {
		if compiled, err := regex.Remote.CompileWhole(pattern); err != nil || compiled.MatchString("a.b") != want {
			t.Errorf("%q: error %v, want a match: %t", pattern, err, want)
		}
	}
	if _, err := regex.Remote.CompileWhole("a)|(b"); err == nil {
		t.Error("the pattern closed the group around it")
	}
}

func TestManyGroupsKeepTheirMeaning(t *testing.T) {
	compiled, err := regex.Remote.CompileWhole(strings.Repeat(`(a)(?P<x>b)(?<y>c)(?i:d)\(\Q(\E[][:digit:](]`, maxCaptures))
	if err != nil {
		t.Fatal(err)
	}
	for part, want := range map[string]bool{"abcD(((": true, "abcd((1": true, "abcd((?": false, "Abcd(((": false} {
		if compiled.MatchString(strings.Repeat(part, maxCaptures)) != want {
			t.Errorf("%s: want a match: %t", part, want)
		}
	}
}
