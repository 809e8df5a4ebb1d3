package core

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"kvorum/internal/bounded/jsondoc"
)

// file is the layout of the state file (docs/internals/formats/scrub-state.md).
type file struct {
	Version  int             `json:"version"`
	CRC      uint32          `json:"crc"`
	Replicas json.RawMessage `json:"replicas"`
}

const fileVersion = 1

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// EncodeState returns the contents of the state file.
func EncodeState(replicas []Replica) ([]byte, error) {
	list, err := json.Marshal(replicas)
	if err != nil {
		return nil, err
	}
	return json.Marshal(file{Version: fileVersion, CRC: checksum(list), Replicas: list})
}

// DecodeState reverses EncodeState.
func DecodeState(data []byte) ([]Replica, error) {
	var f file
	switch err := jsondoc.Decode(data, &f); {
	case err != nil:
		return nil, err
	case f.Version != fileVersion:
		return nil, fmt.Errorf("unsupported version %d", f.Version)
	case f.CRC != checksum(f.Replicas):
		return nil, errors.New("checksum mismatch")
	}
	var replicas []Replica
	if err := jsondoc.Decode(f.Replicas, &replicas); err != nil {
		return nil, err
	}
	return replicas, nil
}
