// Package reassign plans and runs partition reassignments, replication throttles and leader elections for admin. Planning needs only a connection;
// starting and throttling reassignments needs a Client.
package reassign
