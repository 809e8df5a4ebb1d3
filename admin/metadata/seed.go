package metadata

import (
	"fmt"
	"os"
	"path/filepath"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

// Seed gives an initial controller of a new cluster a metadata log that starts with a snapshot of im. metadataLogDir must be formatted, and must not have
// a metadata log yet. Every one of the voters must be seeded with the same image.
//
// Unstable: Seed is exported only for kvorum's own packages.
func Seed(metadataLogDir string, im *image.Image, voters []nodedir.Voter) error {
	target := filepath.Join(metadataLogDir, nodedir.MetadataDir)
	scratch, building := target+".seed", target+".import"
	meta, err := nodedir.ReadMeta(metadataLogDir)
	if err == nil {
		err = nodedir.CheckNoMetadataLog(metadataLogDir)
	}
	if err != nil {
		return err
	}
	for _, dir := range []string{scratch, building} {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		if err := os.Mkdir(dir, vfs.RestrictedDir); err != nil {
			return err
		}
	}
	plan := &ImportPlan{Voters: voters}
	err = plan.fromImage(&source{dir: scratch, metadataDir: scratch, meta: meta}, im)
	if err == nil {
		err = plan.write(building)
	}
	if err == nil {
		err = new(Import).writeIdentity(plan, building)
	}
	if err == nil {
		err = os.RemoveAll(scratch)
	}
	if err == nil {
		err = moveInto(building, target)
	}
	if err != nil {
		return fmt.Errorf("create the metadata log in %s: %w", metadataLogDir, err)
	}
	return nil
}

// fromImage writes a snapshot of im to an empty source, and plans the import of that source.
func (p *ImportPlan) fromImage(s *source, im *image.Image) error {
	at, voters := im.At(), (&nodedir.Identity{Voters: p.Voters}).KRaftVoters()
	id := kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}
	header := snapshot.Header{LastContainedLogTimestampMs: at.TimestampMs, KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: &voters}
	if err := writeRecords(s.metadataDir, id, header, im, at.TimestampMs, func(r record.Record) record.Record { return r }); err != nil {
		return err
	}
	if err := s.readCheckpoints([]checkpoint{{id: id, path: filepath.Join(s.metadataDir, snapshot.Name(id))}}); err != nil {
		return err
	}
	if err := p.choose([]*source{s}); err != nil {
		return err
	}
	_, err := p.fold()
	return err
}
