// Package install tests the artifacts of `make package` as users install them: the Debian package in a minimal Debian system, and the container image
// with nothing but its own file system.
package install
