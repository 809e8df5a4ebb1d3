// Package restore destroys clusters and restores them from their bucket with the commands in docs/operate/cluster-restore.md. A directory takes the place
// of the S3 bucket, and only the backup interval differs from the default configuration.
package restore
