// Package configdef parses, formats and validates single config values as Apache Kafka's ConfigDef does, with the same error messages. It knows no config
// by name. Package config defines the configs, and its tests compare both packages with the recorded output of Apache Kafka.
//
//kvorum:pure
package configdef
