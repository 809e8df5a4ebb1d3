//go:build !linux

package vfs

func writeBack(string) error { return nil }

func startWriteBack(uintptr, int64, int64) {}
