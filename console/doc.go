// Package console implements the web UI for a cluster, and a JSON API with the same data. The page at /x has its data at /api/v1/x, encoded from the
// types of package admin.
//
// Like the command line, the console queries the cluster for every page and stores no cluster state. A change takes two POST requests: the first
// returns a plan, and the second, which includes the plan's ID, applies it.
package console
