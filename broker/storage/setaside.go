package storage

import "kvorum/broker/deletion"

// SetAside describes a copy of records that a replica discarded, or a stray log. Package setaside stores and reads them.
type SetAside = deletion.SetAside

// StrayDetails is the part of a SetAside that only a stray log has.
type StrayDetails = deletion.StrayDetails
