//go:build !linux

package vfs

func skipAccessTime(uintptr) {}
