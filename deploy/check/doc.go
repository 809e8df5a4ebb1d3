// Package check validates the files in the deploy directory against the Kubernetes API types and the Compose specification. It is a separate module
// so that kvorum does not depend on either.
package check
