package jsonschema

import "testing"

func TestPatternsShareOneLimit(t *testing.T) {
	s, err := Parse(`{}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.patternSteps = maxPatternSteps - 1500
	for _, text := range []string{"a{1000}", "a{1000}", "b{1000}", "rejected", "a{1000}"} { // A pattern counts only once.
		compiled, _ := s.compilePattern(text)
		if err := compiled.(*pattern).err; (err != nil) != (text == "rejected") {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}
