//go:build linux

package steps

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
)

var corruptions = []kind{
	{plan.Kind{Name: "corrupt", Class: plan.Damaging, Weight: 8, Longest: 1}, step.corruptFiles},
	{plan.Kind{Name: "corrupt-all", Class: plan.Exclusive, Weight: 3, Longest: 1}, step.corruptEveryReplica},
	{plan.Kind{Name: "lost-object", Class: plan.Exclusive, Weight: 3, Longest: 1, Needs: tiered, Excludes: moveReplicas}, step.loseObjects},
}

// moveReplicas lists the steps that can elect a replica without the local copy of a remote segment. Only the leader uploads a segment again.
var moveReplicas = []string{"reassign", "add-broker", "remove-broker"}

var (
	segmentFile = regexp.MustCompile(`/\d{20}\.log$`)
	// fileFamilies are equally likely to be damaged, however many files they have.
	fileFamilies = []*regexp.Regexp{
		segmentFile,
		regexp.MustCompile(`index$`),
		regexp.MustCompile(`-checkpoint$`),
		regexp.MustCompile(`/data2?/[^/]+-checkpoint$`),
		regexp.MustCompile(`\.(snapshot|batches|metadata)$`),
		regexp.MustCompile(`/kvorum-(manifest|journal)$`),
		regexp.MustCompile(`/data2?/kvorum-`),
		regexp.MustCompile(site.MetadataDir),
	}
	// definesStart matches the file with a log start offset, and captures the partition.
	definesStart = regexp.MustCompile(`/([^/.]+)[^/]*/kvorum-manifest$`)
	// The guarantee excludes these files, and the deletion of the next ones.
	neverDamaged = regexp.MustCompile(`(meta\.properties|recovery\.json|kvorum-reserve)$|kvorum-set-aside-`)
	neverDeleted = regexp.MustCompile(`\.json$`)
)

// corruptFiles damages one, a few or all of the files of some families. Sometimes, the node keeps running.
func (s step) corruptFiles(context.Context) error {
	n := s.node
	n.DiskAccess.Lock()
	defer n.DiskAccess.Unlock()
	n.Damaged.Store(true)
	n.Cluster.AllowForks(site.AllPartitions)
	if !s.oneIn(3) {
		defer n.Stop(s.signal())()
	}
	result := errSkipped
	for range 1 + s.rand.IntN(3) {
		if s.corruptFamily(plan.Pick(s.rand, fileFamilies...)) == nil {
			result = nil
		}
	}
	return result
}

func (s step) corruptFamily(family *regexp.Regexp) error {
	n, damage := s.node, s.sparingWitness(plan.Pick(s.rand, s.flipBit, s.flipBit, s.zeroPage, s.truncate, deleteFile, deleteFile))
	var paths []string
	n.WalkFiles(func(path string, info fs.FileInfo) {
		if family.MatchString(path) && !neverDamaged.MatchString(path) && info.Size() > 0 {
			paths = append(paths, path)
		}
	})
	s.rand.Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })
	paths = paths[:min(len(paths), plan.Pick(s.rand, 1, 5, len(paths), len(paths)))]
	for _, path := range paths {
		if match := definesStart.FindStringSubmatch(path); match != nil {
			n.Cluster.AllowGaps(match[1])
		}
	}
	return s.damage(n, paths, damage)
}

// witnesses are the kinds of files that reveal each other's loss.
var witnesses = []string{".log", "/kvorum-manifest", "/kvorum-journal"}

// sparingWitness lets a round damage any two kinds of witnesses on a node. The guarantee does not cover the damage of all three.
func (s step) sparingWitness(change damage) damage {
	return func(f *os.File, content []byte) (string, error) {
		own := slices.IndexFunc(witnesses, func(suffix string) bool { return strings.HasSuffix(f.Name(), suffix) })
		if own < 0 {
			return change(f, content)
		}
		for other := range witnesses {
			if _, damaged := s.node.Witnesses.Load(other); other != own && !damaged {
				s.node.Witnesses.Store(own, true)
				return change(f, content)
			}
		}
		return "", errSkipped
	}
}

// damage changes an open file with the given content. It returns a description, or errSkipped.
type damage func(f *os.File, content []byte) (string, error)

// damage describes the first files in the timeline, and all of them in the node's damage.log.
func (s step) damage(n *site.Node, paths []string, change damage) error {
	var changes []string
	for _, path := range paths {
		description, err := damageFile(path, change)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errSkipped) {
			continue
		}
		s.Must(err)
		changes = append(changes, fmt.Sprintf("%v%s: %s\n", n, strings.TrimPrefix(path, n.Dir), description))
	}
	if len(changes) == 0 {
		return errSkipped
	}
	s.note("%d files:\n%s", len(changes), strings.Join(changes[:min(len(changes), 5)], ""))
	log, err := os.OpenFile(filepath.Join(n.Dir, "damage.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	s.Must(err)
	fmt.Fprintf(log, "%s\n%s", time.Now().Format(time.TimeOnly), strings.Join(changes, ""))
	s.Must(log.Close())
	return nil
}

func damageFile(path string, change damage) (string, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(f)
	if err != nil || len(content) == 0 {
		return "", cmp.Or(err, errSkipped)
	}
	description, err := change(f, content)
	return description, errors.Join(err, f.Sync())
}

func (s step) flipBit(f *os.File, content []byte) (string, error) {
	if segmentFile.MatchString(f.Name()) {
		return s.flipInBatch(func(history.Offset) bool { return true })(f, content)
	}
	// In a text file, the most dangerous bit is one that leaves a valid, larger number.
	if numbers := smallLeadingDigit.FindAllIndex(content, -1); len(numbers) > 0 && utf8.Valid(content) && !s.oneIn(4) {
		position := plan.Pick(s.rand, numbers...)[0]
		return flipAt(f, content, position, map[byte]int{'1': 3, '2': 2, '3': 2, '4': 1, '5': 1}[content[position]])
	}
	return flipAt(f, content, s.rand.IntN(len(content)), s.rand.IntN(8))
}

var smallLeadingDigit = regexp.MustCompile(`\b[1-5]\d+\b`)

func flipAt(f *os.File, content []byte, position, bit int) (string, error) {
	_, err := f.WriteAt([]byte{content[position] ^ 1<<bit}, int64(position))
	return fmt.Sprintf("bit %d of byte %d is flipped", bit, position), err
}

// The positions of fields in a record batch.
const lengthAt, leaderEpochAt, magicAt = 8, 12, 16

// storedBatch is the position of a batch in a segment file.
type storedBatch struct {
	base       history.Offset
	start, end int
}

// batchesIn stops at the first impossible length.
func batchesIn(segment []byte) (all []storedBatch) {
	for start, end := 0, 0; start+magicAt < len(segment); start = end {
		end = start + leaderEpochAt + int(binary.BigEndian.Uint32(segment[start+lengthAt:]))
		if end <= start+magicAt || end > len(segment) {
			break
		}
		all = append(all, storedBatch{history.Offset(binary.BigEndian.Uint64(segment[start:])), start, end})
	}
	return all
}

// flipInBatch spares the base offset and the leader epoch. No CRC covers them, and the guarantee states that limit.
func (s step) flipInBatch(eligible func(base history.Offset) bool) damage {
	return func(f *os.File, content []byte) (string, error) {
		var positions []int
		for _, b := range batchesIn(content) {
			if eligible(b.base) {
				inBody := b.start + magicAt + s.rand.IntN(b.end-b.start-magicAt)
				positions = append(positions, inBody, inBody, inBody, b.start+lengthAt+s.rand.IntN(4))
			}
		}
		if len(positions) == 0 {
			return "", errSkipped
		}
		return flipAt(f, content, plan.Pick(s.rand, positions...), s.rand.IntN(8))
	}
}

func (s step) zeroPage(f *os.File, content []byte) (string, error) {
	const pageSize = 4096
	position := s.rand.IntN(len(content)) / pageSize * pageSize
	_, err := f.WriteAt(make([]byte, min(pageSize, len(content)-position)), int64(position))
	return fmt.Sprintf("the page at byte %d is zeroed", position), err
}

func (s step) truncate(f *os.File, content []byte) (string, error) {
	size := s.rand.IntN(len(content))
	return fmt.Sprintf("truncated from %d to %d bytes", len(content), size), f.Truncate(int64(size))
}

func deleteFile(f *os.File, _ []byte) (string, error) {
	if neverDeleted.MatchString(f.Name()) {
		return "", errSkipped
	}
	return "deleted", os.Remove(f.Name())
}

// corruptEveryReplica damages different batches of one topic on each broker. It omits compacted topics, whose versions may be incompatible.
func (s step) corruptEveryReplica(context.Context) error {
	t := plan.Pick(s.rand, s.Topics.Where(func(t *workload.Topic) bool { return !t.Compacted })...)
	brokers, result := s.Main.Brokers(), errSkipped
	for i, n := range brokers {
		n.DiskAccess.Lock()
		n.Damaged.Store(true)
		for _, p := range t.Model.Partitions() {
			paths, err := filepath.Glob(filepath.Join(n.Dir, "data*", p.String(), "*.log"))
			s.Must(err)
			committed := p.End()
			own := func(base history.Offset) bool { return base < committed && int(base)%len(brokers) == i }
			if s.damage(n, slices.DeleteFunc(paths, func(string) bool { return !s.oneIn(3) }), s.flipInBatch(own)) == nil {
				result = nil
			}
		}
		n.DiskAccess.Unlock()
	}
	return result
}

// loseObjects deletes objects from the bucket while the brokers still have their records.
func (s step) loseObjects(ctx context.Context) error {
	t := plan.Pick(s.rand, s.Topics.Where(func(t *workload.Topic) bool { return t.Tiered && !t.Disposable })...)
	return site.RetryFor(ctx, workload.LocalRetention, func(context.Context) error {
		objects, err := s.Main.SegmentObjects(ctx)
		s.Must(err)
		local := time.Now().Add(-workload.LocalRetention * 3 / 4)
		objects = slices.DeleteFunc(objects, func(o site.SegmentObject) bool {
			return o.Partition.Topic != t.Name || !t.Model.Partitions()[o.Partition.Partition].SentAfter(history.Offset(o.Start), local)
		})
		if len(objects) == 0 {
			return errSkipped
		}
		s.Main.ObjectsLost.Store(true)
		for range 3 {
			key := plan.Pick(s.rand, objects...).Key
			s.note("%s", key)
			s.Must(s.Bucket.Delete(ctx, key))
		}
		return nil
	})
}
