// Package mirrordemo holds the demo of a migration with a mirror. Run it with `make demo-mirror`.
package mirrordemo
