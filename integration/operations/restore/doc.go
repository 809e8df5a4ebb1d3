// Package restore destroys clusters and restores them from their bucket with the commands in docs/operate/cluster-restore.md. A directory takes the place
// of the S3 bucket, and only the intervals of the backup and of remote retention differ from the defaults.
package restore
