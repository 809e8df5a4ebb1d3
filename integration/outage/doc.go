// Package outage tests the output and exit status of kvorum's commands while brokers hang or are down and the controllers are unavailable. It runs
// the commands as processes against a real cluster.
package outage
