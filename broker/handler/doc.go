// Package handler implements the Kafka APIs that a broker serves. Each API has its own file, which documents the supported versions and the API's
// behavior.
//
// Package listener passes decoded requests to the handlers, one at a time per connection. The handlers call the broker's components: the metadata
// image, the replicas, the coordinators and the client for the active controller. Apart from fetch sessions, the handlers keep almost no state. They
// look up what they need, delegate the work, and report a result for each item, with the same order and error codes as KafkaApis in Apache Kafka.
package handler
