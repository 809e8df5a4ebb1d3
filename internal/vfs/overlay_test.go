package vfs

import (
	"errors"
	"io/fs"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestOverlayNeverWritesToBase modifies files in every possible way and checks that the base file system is never written.
func TestOverlayNeverWritesToBase(t *testing.T) {
	disk := vfs.NewMem()
	if err := disk.MkdirAll("/db/old", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kept", "linked", "replaced", "renamed", "removed", "reused", "longer", "old/file"} {
		if err := Replace(disk, "/db/"+name, []byte("disk")); err != nil {
			t.Fatal(err)
		}
	}
	o := Overlay(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			t.Errorf("unexpected write to the base file system: %v", op)
		}
		return nil
	})))
	reused, err := o.ReuseForWrite("/db/reused", "/db/new", vfs.WriteCategoryUnspecified)
	if err == nil {
		err = reused.Close()
	}
	longer, err2 := o.OpenReadWrite("/db/longer", vfs.WriteCategoryUnspecified)
	if err2 == nil {
		_, err2 = longer.WriteAt([]byte("er"), 4)
		err2 = errors.Join(err2, longer.Close())
	}
	if err := errors.Join(err, err2, Replace(o, "/db/replaced", []byte("memory")), o.Link("/db/linked", "/db/link"),
		o.Rename("/db/renamed", "/db/name"), o.Remove("/db/removed"), o.RemoveAll("/db/old")); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"kept": "disk", "linked": "disk", "link": "disk", "replaced": "memory", "name": "disk", "new": "", "longer": "disker",
	}
	got := map[string]string{}
	names, err := o.List("/db")
	for _, name := range names {
		text, rerr := ReadStart(o, "/db/"+name, 100)
		err = errors.Join(err, rerr)
		got[name] = string(text)
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
	for _, name := range []string{"/db/old/file", "/db/removed", "/db/renamed", "/db/never"} {
		if _, err := o.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
		if err := o.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("remove %s: %v", name, err)
		}
	}
	if _, err := o.List("/db/never"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing directory: %v", err)
	}
}
