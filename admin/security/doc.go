// Package security manages ACLs, SCRAM users, delegation tokens and client quotas. Use [Authorizer.Rule] to find out what a list of ACLs allows a
// principal to do.
package security
