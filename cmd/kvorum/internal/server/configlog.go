package server

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/config/jaas"
)

// logSettings logs the sources of the configuration, without values because some are secret. It also warns about settings that have no effect, so that none
// is ignored silently.
func logSettings(s *configfile.Settings, logger *slog.Logger) {
	if s.File != "" {
		logger.Info("loaded config file", "file", s.File)
	}
	var variables, overrides []string
	for _, p := range s.Environment.Properties {
		variables = append(variables, p.From)
	}
	for _, p := range s.Overrides {
		overrides = append(overrides, p.Name)
		if config.IsSecret(p.Name) {
			logger.Warn("secret is visible in the process list; set it in the file or in an environment variable", "key", p.Name)
		}
	}
	if len(variables) > 0 {
		logger.Info("loaded configs from environment variables", "variables", strings.Join(variables, " "))
	}
	if len(overrides) > 0 {
		logger.Info("loaded configs from --override", "keys", strings.Join(overrides, " "))
	}
	for _, v := range s.Environment.Ignored {
		switch {
		case v.Name == "KAFKA_OPTS" && jaas.FileOf(s.JavaOptions) != "": // logExternalSources reports the JAAS file
		case v.Reason != "":
			logger.Warn("ignoring environment variable", "variable", v.Name, "reason", v.Reason)
		case v.Suggestion != "":
			logger.Warn("ignoring environment variable", "variable", v.Name, "did_you_mean", v.Suggestion)
		default:
			logger.Info("ignoring environment variable", "variable", v.Name)
		}
	}
	logExternalSources(logger, s)
	warnOfIgnoredConfigs(logger, s.Node)
}

// logExternalSources logs the node's JAAS file, and the static configs that look like placeholders but are used literally.
func logExternalSources(logger *slog.Logger, s *configfile.Settings) {
	path := jaas.FileOf(s.JavaOptions)
	if _, err := external.ReadJAAS(path, s.JavaOptions); err != nil {
		logger.Warn("ignoring the JAAS file in KAFKA_OPTS", "error", err)
	} else if path != "" {
		logger.Info("loaded the JAAS file in KAFKA_OPTS", "file", path)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Node.Static)) {
		if config.HasPlaceholder(s.Node.Static[name]) {
			logger.Warn("using ${...} as literal text, because config.providers declares no such provider", "key", name)
		}
	}
}

// warnOfIgnoredConfigs logs the lines of server.properties that have no effect or an unexpected effect, so that no config is ignored silently.
func warnOfIgnoredConfigs(logger *slog.Logger, cfg *config.Node) {
	for _, p := range cfg.Repeated {
		if p.From != "" {
			logger.Info("config in the file is overridden", "key", p.Name, "by", p.From, "line", p.Earlier[len(p.Earlier)-1][0])
			continue
		}
		logger.Warn("config is set more than once, using the last line", "key", p.Name, "line", p.Line, "earlier_line", p.Earlier[len(p.Earlier)-1][0])
	}
	for _, key := range cfg.WithoutEffect {
		if why, ok := config.Removed(key); ok {
			logger.Warn("ignoring config that was removed from Kafka", "key", key, "reason", why)
			continue
		}
		if config.IsRemoteMetadataAddress(cfg.Static, key) {
			logger.Warn("ignoring config, because kvorum uses __remote_log_metadata only in its own cluster", "key", key)
			continue
		}
		if instead := config.Replacement(key); instead != "" {
			logger.Warn("ignoring config that has no effect on this node", "key", key, "use_instead", instead)
			continue
		}
		logger.Warn("ignoring config that has no effect on this node", "key", key)
	}
	for _, p := range config.CustomAssignors(cfg.Static) {
		logger.Warn("ignoring custom assignor; groups on kvorum brokers use the built-in assignors", "key", p.Name, "assignor", p.Value)
	}
	for _, user := range cfg.CommaSeparatedPrincipals() {
		logger.Warn("comma-separated users are treated as one user name; separate users with semicolons", "user", user)
	}
}
