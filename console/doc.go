// Package console implements the web UI for a cluster, and a JSON API with the same data. The page at /x has its data at /api/v1/x, encoded from the
// types of the packages below admin.
//
// Like the command line, the console queries the cluster for every page. It retains only the cluster's identity and the samples of its charts. A change
// takes two POST requests: the first returns a plan, and the second, which includes the plan's ID, applies it.
//
// Each part of the console declares its routes with the types of package web, and pages.go joins them. A part that needs only the user's cluster connection
// has its own package, such as securitypages. Of the other subpackages, markup and widget render HTML, and browse, timeline, configform and lockout compute
// what the pages show.
package console
