package plan

import "slices"

// Shrink removes rounds, and then steps, for as long as the plan still fails. Removing steps cannot violate the rules of their classes.
// A failure that depends on timing can pass by chance, so the result fails but is not always minimal.
func Shrink(p Plan, fails func(Plan) bool) Plan {
	with := func(rounds []Round) Plan { return Plan{p.Seed, p.Layout, rounds} }
	rounds := reduce(p.Rounds, func(fewer []Round) bool { return len(fewer) > 0 && fails(with(fewer)) })
	for i := range rounds {
		rounds[i].Steps = reduce(rounds[i].Steps, func(fewer []Step) bool {
			candidate := slices.Clone(rounds)
			candidate[i].Steps = fewer
			return fails(with(candidate))
		})
	}
	return with(rounds)
}

// reduce tries to remove each half of the items, then each quarter, and so on.
func reduce[T any](items []T, fails func([]T) bool) []T {
	items = slices.Clone(items)
	for size := (len(items) + 1) / 2; size > 0; size /= 2 {
		for from := 0; from < len(items); {
			if fewer := slices.Concat(items[:from], items[min(from+size, len(items)):]); fails(fewer) {
				items = fewer
			} else {
				from += size
			}
		}
	}
	return items
}
