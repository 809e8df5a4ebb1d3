// Package minlz is a replacement for github.com/minio/minlz that provides what Pebble needs to compile, and returns an error if MinLZ is selected.
//
// Deprecated: This module remains only because released documentation recommended a replace directive that refers to it. Remove that directive
// from your go.mod.
package minlz

import "errors"

// ErrNone is the error that every function returns.
var ErrNone = errors.New("MinLZ is not supported: go.mod replaces github.com/minio/minlz with a stub; use another compression algorithm")

// The constants of the original that Pebble reads.
const (
	MaxBlockSize  = 8 << 20
	LevelFastest  = 1
	LevelBalanced = 2
)

// Encode returns ErrNone.
func Encode(_, _ []byte, _ int) ([]byte, error) { return nil, ErrNone }

// Decode returns ErrNone.
func Decode(_, _ []byte) ([]byte, error) { return nil, ErrNone }

// DecodedLen returns ErrNone.
func DecodedLen([]byte) (int, error) { return 0, ErrNone }
