// Package securitypages implements the console's pages for ACLs, users, quotas and node certificates.
package securitypages
