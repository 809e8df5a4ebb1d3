// Package conn connects to brokers and controllers, routes requests to the active controller, and explains why a node is unreachable. The packages for
// the subjects of admin receive a Cluster or an Access through the interfaces of package connection, and send their requests through it.
package conn
