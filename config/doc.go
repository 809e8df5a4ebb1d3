// Package config is the registry of all configs. It defines the name, type, default, valid range and scope of each config, and whether kvorum
// supports it. Everything that reads configs uses this registry: parsing server.properties at startup, CreateTopics and AlterConfigs on the active
// controller, DescribeConfigs, and docs/reference/configuration.md.
//
// Names, types, defaults, ranges and validation messages follow Apache Kafka 4.3 (LogConfig, AbstractKafkaConfig, DynamicBrokerConfig, GroupConfig,
// ClientMetricsConfigs). The testdata directory holds the recorded output of those classes. The package is a leaf and does no I/O: it turns text into
// values and errors.
//
//kvorum:pure
package config
