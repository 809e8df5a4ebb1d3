// Package internal has no code. It holds the black-box tests of the small packages below it, which would otherwise each link a test binary.
package internal
