// Package corruption damages the files of the reference cluster, and tests that clients receive correct data or an error, and that the cluster repairs itself.
//
// The tables in kinds_test.go generate the cases of the tests named TestEvery...File. A file that matches no entry fails these tests and their samples.
//
// Add each new kind of file to those tables. The kinds of damage are a flipped bit, a zeroed page, truncation, deletion and an older version.
package corruption
