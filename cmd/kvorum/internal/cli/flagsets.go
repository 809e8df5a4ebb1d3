package cli

import (
	"regexp"
	"strings"

	"kvorum/cmd/kvorum/internal/exit"
)

// flagSets maps cobra's messages for missing and mutually exclusive flags to shorter ones. It matches the text because cobra has no types for these
// errors.
var flagSets = []struct {
	pattern  *regexp.Regexp
	message  string
	together string // separator between flag names
}{
	{regexp.MustCompile(`^required flag\(s\) (.*) not set$`), "missing required flag %s", " and "},
	{regexp.MustCompile(`^if any flags in the group \[.*\] are set none of the others can be; \[(.*)\] were all set$`),
		"%s cannot be used together", " and "},
	{regexp.MustCompile(`^at least one of the flags in the group \[(.*)\] is required$`), "missing required flag %s", " or "},
	{regexp.MustCompile(`^if any flags in the group \[.*\] are set they must all be set; missing \[(.*)\]$`),
		"missing flag %s, which the other flags require", " and "},
}

// ExplainFlagSets rewords cobra's errors for missing and mutually exclusive flags. It returns other errors unchanged.
func ExplainFlagSets(err error) error {
	if err == nil {
		return nil
	}
	for _, set := range flagSets {
		if found := set.pattern.FindStringSubmatch(err.Error()); found != nil {
			names := strings.Fields(strings.NewReplacer(`"`, "", ",", "").Replace(found[1]))
			return exit.UsageError(strings.Replace(set.message, "%s", "--"+strings.Join(names, set.together+"--"), 1))
		}
	}
	return err
}
