// Package health checks a cluster and reports each problem with its impact, remedy and runbook. It changes nothing. Call [Check], and read the findings
// in its [Report]. An unhealthy cluster is not an error.
package health
