// Package connection declares the two parameter types through which the packages below admin receive a connection. You rarely need to import it: pass
// the *admin.Cluster that [kvorum/admin.Connect] returns, or a [kvorum/admin.Access].
//
// The types are interfaces so that those packages can also pass their internal connections to each other. You cannot implement them.
package connection

import "kvorum/admin/internal/conn"

// Cluster is an open connection to the brokers of a cluster. Pass a *[kvorum/admin.Cluster].
type Cluster interface {
	cluster
}

// Access holds the settings with which a function opens its own connections, usually because it may have to reach the controllers. Pass a
// [kvorum/admin.Access].
type Access interface {
	access
}

type (
	cluster = conn.Holder
	access  interface{ Internal() conn.Access }
)
