package problem

// The conditions that concern the services with which a node finds other nodes and authenticates to them.
const (
	// DNSFailing is a node that cannot resolve the host names of the cluster's nodes.
	DNSFailing Kind = "dns-failing"
	// KDCUnreachable is a node that authenticates to other nodes with Kerberos, and cannot reach a KDC.
	KDCUnreachable Kind = "kdc-unreachable"
	// KerberosLoginFailed is a node that cannot renew its TGT, usually because the KDC rejects the key in its keytab, or that is denied
	// a ticket for another node.
	KerberosLoginFailed Kind = "kerberos-login-failed"
)
