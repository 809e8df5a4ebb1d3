package configform

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// connectionConfig matches the broker configs that decide whether a client can connect.
var connectionConfig = regexp.MustCompile(`^(listener\.|(advertised\.)?listeners$|ssl\.|sasl\.|max\.connection)`)

// Risks returns warnings for the edits that can delete records or lock clients out.
func (s *Submission) Risks() (warnings []string) {
	for i := range s.form {
		f := &s.form[i]
		after := f.Inherited
		if value, set := s.Set[f.Name]; set {
			after = &value
		} else if !slices.Contains(s.Remove, f.Name) {
			continue
		}
		before := cmp.Or(f.Value, f.Inherited)
		switch name := strings.TrimPrefix(f.Name, "log."); {
		case connectionConfig.MatchString(f.Name):
			warnings = append(warnings, "A wrong value of "+f.Name+" can lock out clients, other nodes and this console.")
		case before == nil || after == nil:
		case (name == "retention.ms" || name == "retention.bytes") && lowersLimit(*before, *after):
			warnings = append(warnings, "Lowering "+f.Name+" can delete the records beyond the new limit within minutes. Deleted records cannot be restored.")
		case name == "cleanup.policy":
			warnings = append(warnings, addedPolicies(*before, *after)...)
		}
	}
	return warnings
}

// lowersLimit reports whether after is a lower limit than before. A negative limit is unlimited.
func lowersLimit(before, after string) bool {
	was, _ := strconv.ParseInt(strings.TrimSpace(before), 10, 64) // The cluster has validated both values.
	now, _ := strconv.ParseInt(strings.TrimSpace(after), 10, 64)
	return now >= 0 && (was < 0 || now < was)
}

// addedPolicies returns a warning for each cleanup policy that starts to apply.
func addedPolicies(before, after string) (warnings []string) {
	for _, policy := range []struct{ name, deletes string }{
		{"compact", "all but the latest record of each key"}, {"delete", "the records beyond the retention limits"},
	} {
		if strings.Contains(after, policy.name) && !strings.Contains(before, policy.name) {
			warnings = append(warnings, "The cleanup policy "+policy.name+" deletes "+policy.deletes+". Deleted records cannot be restored.")
		}
	}
	return warnings
}
