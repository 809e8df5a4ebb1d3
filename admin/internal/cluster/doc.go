// Package cluster describes and changes the brokers of a cluster for admin: their registrations, configs and log directories. Other subjects use it to
// send a request to every broker.
package cluster
