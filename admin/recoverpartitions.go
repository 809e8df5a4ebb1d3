package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// logEnds are where brokers say that their logs end.
type logEnds map[logKey]map[kafka.BrokerID]kafka.EpochOffset

type logKey struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// maxLogsAsked bounds the partitions of one question: an answer has some 40 bytes for each.
const maxLogsAsked = 10_000

// askEnds asks where the logs of the partitions end whose leaders are gone. They stand still, since nobody
// writes to them.
func (a Access) askEnds(ctx context.Context, p *RecoveryPlan) logEnds {
	questions := p.orphans()
	ends, lock := logEnds{}, sync.Mutex{}
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for _, b := range p.Brokers {
		for _, logs := range questions[b.ID] {
			if b.address == "" {
				break
			}
			group.Go(func() error {
				answer, _, err := a.askRecovery(ctx, b.address, recovery.Question{Do: recovery.Ends, Logs: logs})
				if err != nil {
					return nil // Apache's brokers know no such request, and one that does not answer has not told
				}
				lock.Lock()
				defer lock.Unlock()
				ends.add(b.ID, answer.Logs)
				return nil
			})
		}
	}
	_ = group.Wait() // there are none
	return ends
}

func (e logEnds) add(broker kafka.BrokerID, told []recovery.Logs) {
	for _, logs := range told {
		for i, end := range logs.Ends[:min(len(logs.Ends), len(logs.Partitions))] {
			if end.Offset == kafka.NoOffset {
				continue
			}
			key := logKey{logs.Topic, logs.Partitions[i]}
			if e[key] == nil {
				e[key] = map[kafka.BrokerID]kafka.EpochOffset{}
			}
			e[key][broker] = end
		}
	}
}

// orphans are the partitions whose leader is gone or that have a replica ahead of the copy, as questions to their replicas.
func (p *RecoveryPlan) orphans() map[kafka.BrokerID][][]recovery.Logs {
	questions, asked := map[kafka.BrokerID][][]recovery.Logs{}, map[kafka.BrokerID]int{}
	for t := range p.image.Topics() {
		for id, part := range t.Partitions() {
			if !p.odd.Gone[part.Leader] && !slices.ContainsFunc(part.Replicas, func(b kafka.BrokerID) bool { return p.odd.Ahead[b] }) {
				continue
			}
			for _, b := range part.Replicas {
				if p.odd.Gone[b] {
					continue
				}
				if asked[b]%maxLogsAsked == 0 {
					questions[b] = append(questions[b], nil)
				}
				asked[b]++
				last := &questions[b][len(questions[b])-1]
				if n := len(*last); n == 0 || (*last)[n-1].Topic != t.ID {
					*last = append(*last, recovery.Logs{Topic: t.ID})
				}
				logs := &(*last)[len(*last)-1]
				logs.Partitions = append(logs.Partitions, id)
			}
		}
	}
	return questions
}

// settle says what becomes of the partitions.
func (p *RecoveryPlan) settle() {
	p.Moved, p.Deferred, p.Doubtful, p.Offline = 0, 0, []string{}, []string{}
	for m := range p.image.Records(0) {
		old, is := m.Record.(*record.PartitionRecord)
		if !is {
			continue
		}
		_, fate, inDoubt := p.partition(old)
		switch fate {
		case recovery.Moved:
			p.Moved++
		case recovery.Deferred:
			p.Deferred++
		}
		if fate == recovery.Offline || inDoubt {
			name := fmt.Sprintf("%s-%d", p.image.Topic(old.TopicID).Name, old.PartitionID)
			if inDoubt {
				p.Doubtful = append(p.Doubtful, name)
			}
			if fate == recovery.Offline {
				p.Offline = append(p.Offline, name)
			}
		}
	}
}

// partition is a partition as the new quorum begins with it.
func (p *RecoveryPlan) partition(old *record.PartitionRecord) (*record.PartitionRecord, recovery.Fate, bool) {
	minISR := 1
	if p.odd.Concern(old.Replicas) {
		minISR = minISROf(p.image, p.image.Topic(old.TopicID).Name)
	}
	if p.committed != nil {
		if committed := p.committed.Partition(old.TopicID, old.PartitionID); committed != nil {
			old = p.odd.KeepSurvivors(old, committed.ISR)
		}
	}
	return p.odd.Partition(old, minISR, p.ends[logKey{old.TopicID, old.PartitionID}])
}

// minISROf is a topic's min.insync.replicas, as far as the metadata says it: what is only in the brokers'
// server.properties counts as 1, by which more is in doubt.
func minISROf(im *image.Image, topic string) int {
	const key = "min.insync.replicas"
	value, set := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, key)
	if !set {
		value, set = im.ConfigValue(image.Resource{Type: image.ResourceBroker}, key)
	}
	if n, err := strconv.Atoi(strings.TrimSpace(value)); set && err == nil {
		return n
	}
	return 1
}
