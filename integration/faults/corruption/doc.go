// Package corruption damages the files of the reference cluster, and tests that clients receive correct data or an error, and that the cluster repairs itself.
//
// The tables in kinds_test.go generate the cases of the tests named TestEvery...File. A file that matches no entry fails these tests and their samples.
package corruption
