// Package monitoring tests the files in deploy/monitoring. It checks that nodes export every metric that the alerts and the dashboard query. With a
// real Prometheus, it also checks that each alert fires when its cause occurs and resolves afterwards, and that the metrics that real clients
// push reach Prometheus, the CLI and an OTLP receiver.
package monitoring
