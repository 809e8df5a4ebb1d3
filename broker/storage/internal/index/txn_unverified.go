package index

import (
	"errors"
	"os"
)

// Distrust declares that the file may lack entries, so that the index must be rebuilt before it is used.
func (x *Txn) Distrust() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sum, x.expected, x.loaded, x.list = NoSum, true, false, nil
}

// Unverified returns the entries in the file of an index that cannot be rebuilt. It returns ErrCorrupt if they are known to be wrong or incomplete.
func (x *Txn) Unverified() ([]AbortedTransaction, error) {
	if list, err := x.All(); err == nil {
		return list, nil
	}
	data, err := x.file.Contents()
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = x.Sum().Check(x.file.Name(), data)
	}
	if err != nil {
		return nil, err
	}
	return ParseAborted(data, x.base)
}
