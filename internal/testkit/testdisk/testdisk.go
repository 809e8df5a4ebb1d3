// Package testdisk makes tests independent of how full the machine's disk is. In a program that imports it, and in that program's child processes, nodes
// see the file system of the temporary directory as one quarter full.
package testdisk

import (
	"os"

	"kvorum/internal/diskspace"
)

func init() {
	if err := os.Setenv(diskspace.SharedDiskVariable, os.TempDir()); err != nil {
		panic(err)
	}
}
