package describe

import (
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
		return resource != image.ResourceController // The controller's own state holds no secrets.
	}
	key, _ := config.Lookup(scope, name)
	return key == nil || key.Sensitive()
}
