package describe

import (
	"strings"

	"kvorum/config"
	"kvorum/metadatalog/image"
)

// configScopes maps a resource type to the scope that defines its configs.
var configScopes = map[image.ResourceType]config.Scope{
	image.ResourceTopic:         config.ScopeTopic,
	image.ResourceBroker:        config.ScopeBroker,
	image.ResourceClientMetrics: config.ScopeClientMetrics,
	image.ResourceGroup:         config.ScopeGroup,
}

// IsSecretConfig reports whether a config's value must be redacted. An unknown config counts as sensitive because it could be a password
// (KafkaConfigSchema.isSensitive).
func IsSecretConfig(resource image.ResourceType, name string) bool {
	scope, ok := configScopes[resource]
	if !ok {
		// The only secrets in the controller's own state are the credentials of mirrors. Their names are MIRROR/PROPERTY, and no other entry has a slash.
		return resource != image.ResourceController || strings.Contains(name, "/")
	}
	key, _ := config.Lookup(scope, name)
	return key == nil || key.Sensitive()
}
