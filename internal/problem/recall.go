package problem

import "slices"

// Recall keeps the failures that slow checks have found, so that a restart neither hides them nor makes a healthy node wait for those checks. stored is the
// previous value of keep, and found has the node's current problems. rechecking reports whether the check for a kind has yet to produce a result.
// recalled has the stored problems that the node must report in addition to found.
func Recall(stored, found []Problem, rechecking func(Kind) bool) (keep, recalled []Problem) {
	for _, p := range found {
		if p.Case == SlowCheck {
			keep = append(keep, p)
		}
	}
	current := len(keep)
	for _, p := range stored {
		if slices.ContainsFunc(keep[:current], func(q Problem) bool { return q.Kind == p.Kind }) || !rechecking(p.Kind) {
			continue
		}
		keep = append(keep, p)
		p.Impact = "the node is repeating this check, and the last result was: " + p.Impact
		recalled = append(recalled, p)
	}
	if len(keep) == 0 {
		return nil, nil
	}
	return Report(keep), recalled
}
