// Package security manages ACLs, SCRAM users, delegation tokens and client quotas for admin, and evaluates what a principal may do.
package security
