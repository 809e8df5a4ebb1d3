package protocol

import (
	"encoding/hex"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestOwnKeysAreStable pins the keys and the request bytes, which the nodes of different releases exchange.
func TestOwnKeysAreStable(t *testing.T) {
	names := []string{ // from key 20000
		"DescribeMigration", "AlterMigration", "GetReplicaLogInfo", "RecoverQuorum", "DeletedTopics", "RestoreTopic", "RestoreUser", "DescribeProblems",
		"ReadMetadataLog", "SetAsideRecords", "ReportFaults", "DescribeRemoteStorage", "DescribeBalancer", "AlterBalancer", "DescribeLoad",
		"DescribeGuardrails", "AlterGuardrails", "DescribeClients", "DescribeMirrors", "AlterMirror", "SyncMirror", "ReportMirror", "DescribeRetentionHolds",
		"AlterRetentionHolds", "ConfirmMetadata", "DescribeScrub", "StartScrub", "CompareReplica", "SkipCorruptRecords", "ReportLosses", "DescribeLosses",
		"AlterLosses",
	}
	if len(names) != len(own) {
		t.Errorf("%d APIs are pinned, but %d are declared", len(names), len(own))
	}
	for i, name := range names {
		k := Key(20000 + i)
		if k.String() != name || NewRequest(k).Key() != int16(k) {
			t.Errorf("key %d is %s with a request for key %d, want %s", int16(k), k, NewRequest(k).Key(), name)
		}
	}
	for _, req := range ownRequests() {
		want, structured := map[int16]string{
			20000: "00",
			20001: "020010000000",
			20002: "03" + "00000000000000000000000000000001" + "03000000000000000700" + "00000000000000000000000000000002" + "020000000100" + "00",
		}[req.Key()]
		if !structured {
			document := NewRequest(Key(req.Key())).(*DocumentRequest)
			document.Subject, document.Document = "a", []byte("{}")
			req, want = document, "0261037b7d00"
		}
		if got := hex.EncodeToString(req.AppendTo(nil)); got != want {
			t.Errorf("%s is encoded as %s, want %s", Key(req.Key()), got, want)
		}
	}
}

// TestOwnTags pins the numbers of the tagged fields. A new field needs a new key in the map, and the compiler rejects a duplicate key. Keep the key of a
// removed field, with an empty value.
func TestOwnTags(t *testing.T) {
	pinned := map[int64]string{
		20001: "RegisteredControllers", 20002: "Rebalances", 20003: "OwnRequests", 20004: "DiskStalled", 20005: "Decommissioned", 20006: "Parking",
		20007: "DeletionNote", 20008: "WallClock", 20009: "SuspectLogs", 20010: "ForwardID", 20011: "RaftAddress", 20015: "Problems", 20017: "Identity",
		20018: "RangeRead", 20019: "Handover", 20020: "SnapshotEndOffset", 20032: "TxnStarts", 20040: "DefaultFactor", 27511: "Receipt",
		20045: "AllProblems", 20050: "History", 20070: "SparseEnd", 20071: "EndSessions",
		20073: "DeletingDefaults", 20074: "Arrival", 20075: "SegmentArrival", 20072: "Condemned",

		// These fields share a number, but not a structure. Do not add to them.
		20000: "QuorumChanges RegularFetch",
		20030: "FlushedLogs MinISR TxnReports",
		20031: "FlushTime TokenProof TxnHistory",
		27510: "Author CommitEvidence ShareWriter",
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "owntag/owntag.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("owntag", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	declared := map[int64][]string{}
	for _, name := range pkg.Scope().Names() {
		number, _ := constant.Int64Val(pkg.Scope().Lookup(name).(*types.Const).Val())
		declared[number] = append(declared[number], name)
	}
	for _, number := range slices.AppendSeq(slices.Collect(maps.Keys(pinned)), maps.Keys(declared)) {
		if got := strings.Join(declared[number], " "); got != pinned[number] {
			t.Fatalf("tag %d is declared for %q, but pinned for %q: give a new field an unused number, and pin it in this test", number, got, pinned[number])
		}
	}
}
