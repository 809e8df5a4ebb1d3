// Package restore re-creates the users, ACLs, quotas, configs and topics of a backup in a running cluster. Read the backup with
// [kvorum/admin/metadata.ReadBackup], and pass it to [FromBackup].
package restore
