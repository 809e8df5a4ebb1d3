// Package redact hides the values of config providers in errors and log messages. Commands pass properties around as plain maps, so any later error can
// quote a resolved address or path.
package redact

import (
	"sync"

	"kvorum/config"
)

// resolvers maps each properties file that this process has read to its *config.Resolver. It is process-wide because the default logger and Error
// methods also need it, and they have no access to the running command.
var resolvers sync.Map

// Register makes Text hide the values that r has resolved. It replaces an earlier resolver for the same source.
func Register(source string, r *config.Resolver) { resolvers.Store(source, r) }

// Text hides the values of config providers in the text of an error.
func Text(text string) string {
	for _, r := range resolvers.Range {
		text = r.(*config.Resolver).RedactMessage(text)
	}
	return text
}
