package protocol

import (
	"encoding/json"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// FaultReportIntervalMs is how often a broker repeats its FaultReport while it observes a fault.
const FaultReportIntervalMs = 250

// FaultReport is the document of a ReportFaults request. It lists all faults that a broker currently observes, and replaces the broker's previous report.
type FaultReport struct {
	Broker kafka.BrokerID    `json:"broker"`
	Epoch  kafka.BrokerEpoch `json:"epoch"`
	// Unreachable lists the leaders and followers that do not respond to the broker.
	Unreachable []UnreachablePeer `json:"unreachable,omitempty"`
	Disks       DiskFaults        `json:"disks,omitzero"`
	// MinISR is the broker's default min.insync.replicas, which may be missing from the metadata log.
	MinISR int `json:"min_isr"`
}

// UnreachablePeer is a broker incarnation that does not respond to the reporting broker.
type UnreachablePeer struct {
	Broker kafka.BrokerID    `json:"broker"`
	Epoch  kafka.BrokerEpoch `json:"epoch"`
	// SilentMs is the time since the last contact.
	SilentMs int64 `json:"silent_ms"`
}

// DiskFaults describes the unhealthy disks of a broker.
type DiskFaults struct {
	// Stalled applies to the whole broker, because one stalled disk blocks the replica fetchers and the metadata updates that all directories share.
	Stalled bool `json:"stalled,omitempty"`
	// StalledDirs lists the log directories on stalled disks.
	StalledDirs []kafka.DirectoryID `json:"stalled_dirs,omitempty"`
	// Low lists the log directories that reject records from clients. Full lists the log directories that also reject records from leaders.
	Low  []kafka.DirectoryID `json:"low,omitempty"`
	Full []kafka.DirectoryID `json:"full,omitempty"`
}

// OutOfSpace reports whether any log directory is low on space or full.
func (d DiskFaults) OutOfSpace() bool { return len(d.Low)+len(d.Full) > 0 }

// Empty reports whether the report lists no fault.
func (r FaultReport) Empty() bool {
	return len(r.Unreachable) == 0 && !r.Disks.Stalled && !r.Disks.OutOfSpace()
}

// Request returns the ReportFaults request that carries the report.
func (r FaultReport) Request() *DocumentRequest {
	document, _ := json.Marshal(r) // numbers and IDs always encode
	return NewDocumentRequest(KeyReportFaults, "", document)
}

// ReadFaultReport decodes the document of a ReportFaults request.
func ReadFaultReport(req *DocumentRequest) (r FaultReport, _ *errcode.Error) {
	err := req.Decode(&r)
	return r, err
}
