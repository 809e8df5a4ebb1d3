// Package apicheck tests that Go programs written against the last release still compile. It runs apidiff on the public packages, and on every type of
// another kvorum package that they expose, directly or through other exposed types. The public packages are admin, the packages below it,
// broker/kvorumtest and protocol/errcode. A package or a name is exempt if its documentation in the release has a paragraph that
// starts with "Unstable:".
//
// A type may move to another package if an alias remains, and a type of an internal package may move freely. Its fields, struct tags and methods are still
// compared.
//
// It is a separate module so that programs which import kvorum do not depend on golang.org/x/tools. To run it in a clone:
//
//	GOWORK=off go -C internal/tools/apicheck test .
package apicheck
