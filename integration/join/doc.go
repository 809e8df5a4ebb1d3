// Package join tests a kvorum broker that runs as a separate process and joins kvorum's controllers or Apache Kafka's controllers.
package join
