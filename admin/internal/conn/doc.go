// Package conn connects to brokers and controllers, routes requests to the active controller, and explains why a node is unreachable. The packages for
// the subjects of admin send their requests through a Cluster or an Access.
package conn
