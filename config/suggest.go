package config

import "slices"

// Suggest returns the config in scope that the user probably meant by an unknown name. It maps between topic configs and their broker-level synonyms,
// and corrects typos.
func Suggest(scope Scope, name string) (string, bool) {
	keys := Keys(scope)
	if k := topicIndex[name]; k != nil && scope != ScopeTopic {
		for _, f := range k.Fallback {
			if _, ok := Lookup(scope, f.Name); ok {
				return f.Name, true
			}
		}
	}
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.Name
		for _, f := range k.Fallback {
			if scope == ScopeTopic && f.Name == name {
				return k.Name, true
			}
		}
	}
	return Nearest(name, names)
}

// Nearest returns the entry of names with the smallest edit distance from name. ok is false if no entry is close enough to be a plausible suggestion.
func Nearest(name string, names []string) (best string, ok bool) {
	const longest = 256 // a longer name is not a typo
	if len(name) > longest {
		return "", false
	}
	distance := 2 + len(name)/4
	for _, candidate := range names {
		if d := editDistance(name, candidate, distance); d < distance {
			best, distance, ok = candidate, d, true
		}
	}
	return best, ok
}

// editDistance returns the Levenshtein distance between a and b. It may stop early and return limit if the distance is at least limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, diagonal+1)
		}
		if slices.Min(row) >= limit {
			return limit
		}
	}
	return row[len(b)]
}
