package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/internal/conn"
	"kvorum/admin/quorum"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/security/login"
)

// Replace prepares the replacement of a controller whose disk is lost. It fetches the cluster ID and the voters from the other controllers and
// formats the new disk with them, so the operator does not have to copy IDs. raft.Replace then adds the directory to the quorum.
type Replace struct {
	NodeID kafka.NodeID
	// LogDirs and MetadataLogDir are as in Format; ListenerName is the name of the
	// controllers' listener.
	LogDirs        []string
	MetadataLogDir string
	ListenerName   string
	// Bootstrap is a comma-separated list of running controllers, as HOST:PORT.
	Bootstrap string
	// Timeout limits each request.
	Timeout time.Duration
	// Security has the TLS and SASL settings for the controllers; nil if they require none.
	Security *login.Settings
}

// ReplacePlan describes a controller replacement.
type ReplacePlan struct {
	ClusterID string       `json:"cluster_id"`
	NodeID    kafka.NodeID `json:"node_id"`
	Directory string       `json:"directory"`
	// OldDirectoryID is the ID of the lost directory in the quorum. NewDirectoryID is zero until the new directory is formatted.
	OldDirectoryID kafka.DirectoryID `json:"old_directory_id"`
	NewDirectoryID kafka.DirectoryID `json:"new_directory_id"`
	// Format is true if the directory must be formatted first.
	Format bool `json:"format"`
	// Replaced is true once the replacement is complete.
	Replaced bool `json:"replaced"`

	voters []nodedir.Voter
	// lostMetadataLog is true if the directory is formatted but its metadata log is gone. It keeps its ID and its partitions, and becomes a new Raft
	// replica through a new identity.
	lostMetadataLog bool
}

// Voters returns the quorum as it is after the replacement. The directory must be formatted.
func (p *ReplacePlan) Voters() []nodedir.Voter {
	voters := slices.Clone(p.voters)
	for i := range voters {
		if voters[i].ID == p.NodeID {
			voters[i].DirectoryID = p.NewDirectoryID
		}
	}
	return voters
}

// Plan queries the quorum and inspects the directory. It writes nothing, and it fails if the controller being replaced still responds.
func (r *Replace) Plan(ctx context.Context) (*ReplacePlan, error) {
	status, err := r.quorum(ctx)
	if err != nil {
		return nil, fmt.Errorf("query the controllers (a majority must be running): %w", err)
	}
	plan := &ReplacePlan{ClusterID: status.ClusterID, NodeID: r.NodeID, Directory: r.MetadataLogDir}
	i := slices.IndexFunc(status.Voters, func(v quorum.Replica) bool { return v.ID == r.NodeID })
	if i < 0 {
		return nil, fmt.Errorf("the quorum of cluster %s has no controller %d: node.id must be the ID of the controller whose disk was lost",
			status.ClusterID, r.NodeID)
	}
	old := status.Voters[i]
	plan.OldDirectoryID = old.DirectoryID
	if err := r.checkNotRunning(ctx, status, old); err != nil {
		return nil, err
	}
	if plan.voters, err = r.voters(status); err != nil {
		return nil, err
	}
	return plan, r.inspect(plan)
}

// quorum describes the quorum, retrying until ctx ends. After the loss of a controller, an election may still be in progress.
func (r *Replace) quorum(ctx context.Context) (*quorum.Status, error) {
	for {
		status, err := r.quorumAt(ctx, r.Bootstrap)
		if err == nil || r.Bootstrap == "" {
			return status, err
		}
		if !clock.Sleep(ctx, quorum.RetryBackoff) {
			return nil, err
		}
	}
}

func (r *Replace) quorumAt(ctx context.Context, addresses string) (*quorum.Status, error) {
	return quorum.Describe(ctx, conn.Access{Brokers: strings.Split(addresses, ","), Timeout: r.Timeout, Security: r.Security})
}

// checkNotRunning returns an error if the controller being replaced responds, because it then has not lost its disk.
func (r *Replace) checkNotRunning(ctx context.Context, status *quorum.Status, old quorum.Replica) error {
	running := status.Leader == r.NodeID
	if !running && old.Address != "" {
		_, err := r.quorumAt(ctx, old.Address)
		running = err == nil
	}
	if running {
		return fmt.Errorf("controller %d is still running at %s with directory %s: stop it before replacing it",
			r.NodeID, old.Address, old.DirectoryID)
	}
	return nil
}

func (r *Replace) inspect(plan *ReplacePlan) error {
	meta, err := nodedir.ReadMeta(r.MetadataLogDir)
	switch {
	case errors.Is(err, nodedir.ErrNotFormatted):
		plan.Format = true
		_, err = r.format(plan).Plan()
		return err
	case err != nil:
		return err
	case meta.ClusterID != plan.ClusterID || meta.NodeID != r.NodeID:
		return fmt.Errorf("%s is formatted for node %d of cluster %s, but the replacement is for node %d of cluster %s: use an empty directory",
			r.MetadataLogDir, meta.NodeID, meta.ClusterID, r.NodeID, plan.ClusterID)
	}
	plan.NewDirectoryID = meta.DirectoryID
	metadata := filepath.Join(r.MetadataLogDir, nodedir.MetadataDir)
	switch identity, err := nodedir.ReadIdentity(metadata); {
	case errors.Is(err, nodedir.ErrNotFormatted):
		plan.lostMetadataLog = true
		return nodedir.CheckNoMetadataLog(r.MetadataLogDir)
	case err == nil && len(identity.Bootstrap) > 0:
		// A directory that was formatted for the cluster's first start can be a copy of the lost one, whose identity must not return without its votes.
		plan.lostMetadataLog = nodedir.CheckNoMetadataLog(r.MetadataLogDir) == nil
	}
	return nil
}

// Format formats the directory according to the plan and sets plan.NewDirectoryID.
func (r *Replace) Format(plan *ReplacePlan) error {
	if plan.lostMetadataLog {
		lock, err := lockDir(r.MetadataLogDir) // A running node would keep using the identity that is replaced.
		if err != nil {
			return err
		}
		defer lock.Close()
		return r.format(plan).writeIdentity(filepath.Join(r.MetadataLogDir, nodedir.MetadataDir), plan.NewDirectoryID)
	}
	if !plan.Format {
		return nil
	}
	results, err := r.format(plan).Run()
	if err != nil {
		return err
	}
	plan.NewDirectoryID = results[0].DirectoryID
	return nil
}

// format returns the Format for the current quorum. It has no bootstrap records, because the quorum's log is not empty.
func (r *Replace) format(plan *ReplacePlan) *Format {
	return &Format{
		ClusterID: plan.ClusterID, NodeID: r.NodeID, LogDirs: r.LogDirs, MetadataLogDir: r.MetadataLogDir,
		Controller: true, Voters: plan.voters, IgnoreFormatted: true,
	}
}

// voters returns the quorum's voters, with the directory ID of this node cleared.
func (r *Replace) voters(status *quorum.Status) ([]nodedir.Voter, error) {
	var out []nodedir.Voter
	for _, v := range status.Voters {
		colon := strings.LastIndexByte(v.Address, ':') // an IPv6 host has no brackets here
		if colon < 0 {
			return nil, fmt.Errorf("the quorum does not report the address of controller %d", v.ID)
		}
		port, err := strconv.ParseUint(v.Address[colon+1:], 10, 16)
		if err != nil {
			return nil, fmt.Errorf("the address %q of controller %d has no port: %w", v.Address, v.ID, err)
		}
		voter := nodedir.Voter{ID: v.ID, DirectoryID: v.DirectoryID, Host: v.Address[:colon], Port: uint16(port), Listener: r.ListenerName}
		voter.Raft = v.RaftAddress // This node's config lacks the controllers that were added later.
		if v.ID == r.NodeID {
			voter.DirectoryID = kafka.DirectoryID{} // Format generates a new ID
		}
		out = append(out, voter)
	}
	return out, nil
}
