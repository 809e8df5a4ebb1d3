package index

import (
	"bytes"
	"testing"
)

// FuzzTransactionIndex checks that a transaction index is either parsed completely or rejected.
func FuzzTransactionIndex(f *testing.F) {
	f.Add(appendAborted(nil, AbortedTransaction{Producer: 3, First: 1, Last: 9, LastStable: 10}))
	f.Add(make([]byte, txnEntrySize))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := ParseAborted(data, 0)
		if err != nil {
			return
		}
		var again []byte
		for _, a := range list {
			again = appendAborted(again, a)
		}
		if !bytes.Equal(again, data) {
			t.Fatalf("%x was parsed as %v, which does not round-trip", data, list)
		}
	})
}
