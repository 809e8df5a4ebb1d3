// Package console tests the console in a real Chromium against a running cluster under load. It opens every page and performs every action using only
// the keyboard. It also generates the screenshots for the manual and measures how quickly pages render on a large cluster.
package console
