// Package fulldisk fills small, real file systems under running nodes. The other nodes must keep working, no acknowledged change may be lost, and the
// affected node must recover by itself once disk space is freed. The tests need a mount namespace (unshare) and are skipped if the system does not
// provide one.
package fulldisk
