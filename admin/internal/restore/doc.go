// Package restore re-creates the users, ACLs, quotas, configs and topics of a backup in a running cluster. Package metadata writes and reads the backup.
package restore
