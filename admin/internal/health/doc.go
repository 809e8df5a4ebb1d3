// Package health checks a cluster for admin and reports each problem with its impact and remedy. It reads through the packages of the other subjects and
// changes nothing.
package health
