// Package closed tests secured clusters, which require TLS and authentication. It checks that the commands in docs/operate/security.md create such a
// cluster, that its network traffic reveals no data, and that a running cluster can be secured while clients keep working.
package closed
