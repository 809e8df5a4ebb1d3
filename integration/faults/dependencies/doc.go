// Package dependencies makes each external service that a running node uses fail, hang and return, while leadership moves and a node restarts. Traffic
// that does not need the service must continue, and `kvorum cluster health` must name the service. The scenario is in scenario_test.go, and each
// dependency has its own file.
package dependencies
