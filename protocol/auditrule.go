package protocol

// AuditRule specifies how an allowed request is audited. Denied requests are always audited. A test verifies that every served API has a rule.
type AuditRule uint8

// The audit rules. The zero value is not a rule.
const (
	// AuditDenials is for requests that only describe, that affect only the client's own group membership, offsets or transaction, or that nodes send
	// to each other.
	AuditDenials AuditRule = iota + 1
	// AuditChange is for requests that change the cluster.
	AuditChange
	// AuditExport is for requests that return the metadata log, which contains secrets.
	AuditExport
	// AuditWrite is for requests that write records.
	AuditWrite
	// AuditRead is for requests that return records.
	AuditRead
)
