// Package kerberos tests a cluster in which all nodes and clients authenticate with Kerberos (SASL/GSSAPI), using the MIT KDC and several client
// libraries.
package kerberos
