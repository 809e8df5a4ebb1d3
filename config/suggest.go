package config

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
func Nearest(name string, names []string) (best string, ok bool) { return nearest(name, names) }
