package config

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// ValidateTopic checks the configs of a new topic. The defaults supply the values of unset configs.
func ValidateTopic(configs map[string]string, defaults Layers) error {
	return ValidateTopicChange(nil, configs, defaults)
}

// ValidateTopicChange checks proposed, the complete set of configs that a topic would have, given its current configs (LogConfig.validate). It
// tolerates an unchanged name or value that only an older Apache Kafka version accepted, so that such a config does not block other changes.
func ValidateTopicChange(current, proposed map[string]string, defaults Layers) error {
	kept := func(name string) bool { have, ok := current[name]; return ok && have == proposed[name] }
	for _, name := range slices.Sorted(maps.Keys(proposed)) {
		if topicIndex[name] == nil && !kept(name) {
			return invalid("Unknown topic config name: %s", name)
		}
	}
	values := make(map[string]Value, len(topicKeys))
	for i := range topicKeys {
		k := &topicKeys[i]
		text, ok := proposed[k.Name]
		if !ok {
			text, _ = defaults.fallback(k)
		}
		if !ok && k.Internal {
			continue
		}
		v, err := k.Parse(text)
		if err != nil && ok && kept(k.Name) {
			v, _ = defaults.Topic(nil, k.Name) // the default applies instead
			err = nil
		}
		if err != nil {
			return err
		}
		values[k.Name] = v
	}
	if low, high := values["min.compaction.lag.ms"].Int, values["max.compaction.lag.ms"].Int; low > high {
		return invalid("conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)", low, high)
	}
	if err := checkFlush(proposed, values); err != nil {
		return err
	}
	return checkRemote(current, values, defaults.RemoteStorageEnabled())
}

// remoteDisabledAdvice follows Apache Kafka's message, which blames the broker although the active controller performs the check.
const remoteDisabledAdvice = " Set kvorum.remote.storage.url, or remote.log.storage.system.enable=true, on the controllers as well as on the brokers."

// checkRemote corresponds to LogConfig.validateTopicLogConfigValues. It checks the constraints that tiered storage puts on other configs, and the
// rules for disabling it.
func checkRemote(current map[string]string, values map[string]Value, systemEnabled bool) error {
	if !values[kafka.TieringConfig].Bool {
		was := kafka.EnablesTiering(current[kafka.TieringConfig])
		if was && !values["remote.log.delete.on.disable"].Bool {
			return invalid("It is invalid to disable remote storage without deleting remote data. " +
				"If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. " +
				"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
		}
		return nil
	}
	if !systemEnabled {
		return invalid("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage." + remoteDisabledAdvice)
	}
	if policy := values["cleanup.policy"].List; len(policy) > 0 && (len(policy) > 1 || policy[0] != "delete") {
		return invalid("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, what := range []string{"bytes", "ms"} {
		if err := checkLocalRetention(values, what); err != nil {
			return err
		}
	}
	for _, what := range []string{"bytes", "ms"} {
		if err := checkCopyLag(values, "", what); err != nil {
			return err
		}
	}
	if !values["remote.log.copy.disable"].Bool {
		return nil
	}
	for _, what := range []string{"ms", "bytes"} {
		local := values["local.retention."+what].Int
		if local != -2 && local != values["retention."+what].Int {
			return invalid("When `remote.log.copy.disable` is set to true, the `local.retention.%s` and `retention.%s` must be set to "+
				"the identical value because there will be no more logs copied to the remote storage.", what, what)
		}
	}
	return nil
}

// checkLocalRetention checks that local retention does not exceed total retention.
func checkLocalRetention(values map[string]Value, what string) error {
	whole, local := values["retention."+what].Int, values["local.retention."+what].Int
	if whole < 0 || local == -2 { // Any negative retention.bytes means no limit.
		return nil
	}
	name := "local.retention." + what
	switch {
	case local == -1:
		return invalid("Invalid value -1 for configuration %s: Value must not be -1 as retention.%s value is set as %d.", name, what, whole)
	case local > whole:
		return invalid("Invalid value %d for configuration %s: Value must not be more than retention.%s property value: %d", local, name, what, whole)
	}
	return nil
}

// checkCopyLag checks that a segment is due for copying no later than local retention would delete it (KIP-1241). prefix is "log." for the broker's
// defaults, and is otherwise empty.
func checkCopyLag(values map[string]Value, prefix, what string) error {
	lag, local := values["remote.copy.lag."+what].Int, values["local.retention."+what].Int
	if local == -2 {
		local = values["retention."+what].Int
	}
	if local >= 0 && lag > local {
		return invalid("Invalid value %d for configuration %sremote.copy.lag.%s: Value must not exceed %slocal.retention.%s (effective value: %d)",
			lag, prefix, what, prefix, what, local)
	}
	return nil
}

// checkDefaultCopyLag applies checkCopyLag to a dynamic update of the broker's defaults (DynamicLogConfig). As in Apache Kafka, server.properties is not
// checked. The rule is not among Layers.conflicts, because NewLayers could resolve it by ignoring a stored retention, which would delete records.
func checkDefaultCopyLag(now, next Layers) error {
	for _, what := range []string{"ms", "bytes"} {
		check := func(l Layers) error {
			values := map[string]Value{}
			for _, name := range []string{"remote.copy.lag.", "local.retention.", "retention."} {
				values[name+what], _ = l.Topic(nil, name+what)
			}
			return checkCopyLag(values, "log.", what)
		}
		if before, err := check(now), check(next); err != nil && (before == nil || before.Error() != err.Error()) {
			return rejectedChange("%s", err)
		}
	}
	return nil
}
