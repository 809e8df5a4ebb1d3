// Package security tests clusters that require TLS and authentication, including Kerberos with the MIT KDC. It checks that the commands in
// docs/operate/security.md create such a cluster or secure a running one, that the network traffic reveals no data, and that the cluster rejects
// unauthenticated clients and wrong certificates. integration/torture injects faults into secured clusters.
package security
