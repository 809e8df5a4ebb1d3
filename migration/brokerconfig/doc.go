// Package brokerconfig converts a broker's server.properties for each step of a migration: from ZooKeeper mode to migration mode, then to KRaft mode,
// and then to a kvorum broker on the same log directories. It takes the text of the file and returns the new text with one note per config. Each note
// states whether the config is kept, changed, dropped or refused, and why. Comments and line order are preserved. `kvorum migrate broker-config` uses
// the package to write files, and `kvorum migrate plan` uses it to list the changes for each step.
//
// The rules come from KIP-866, from KafkaConfig.validateValues in Kafka 3.9, and from package config, which a kvorum broker uses to parse the result.
//
//kvorum:pure
package brokerconfig
