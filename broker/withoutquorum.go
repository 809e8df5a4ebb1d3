package broker

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kvorum/broker/incarnation"
	"kvorum/broker/lifecycle"
	"kvorum/broker/lifecycle/core"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
)

// initIncarnation decides whether the broker resumes its previous incarnation or starts a new one, and records the decision on disk. The log
// directories must be open.
func (b *Broker) initIncarnation() error {
	fresh, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return err
	}
	found := b.inspectDirs()
	if incarnation.Intact(found) {
		b.dirs.AssumeNoLostWrites()
	}
	b.identity = incarnation.Begin(b.cfg.Node.Broker.ServeWithoutQuorum, found, fresh)
	if b.identity.Resumes() {
		b.logger.Info("resuming the previous broker incarnation", "incarnation", b.identity.ID, "epoch", b.identity.Epoch)
	} else {
		b.logger.Info("registering a new broker incarnation", "incarnation", b.identity.ID, "previous_epoch", b.identity.Previous, "reason", b.identity.Reason)
	}
	b.incarnationFiles, err = lifecycle.WriteIncarnationFiles(vfs.Default, b.identity, found, b.logger)
	return err
}

// inspectDirs returns the state of the log directories and of the metadata log directory. It must run before anything is written to them.
func (b *Broker) inspectDirs() []incarnation.Directory {
	var all []incarnation.Directory
	for _, m := range b.dirs.StartupStates() {
		f := incarnation.Directory{Path: m.Path, ID: m.ID, Clean: m.Clean, CleanEpoch: m.Epoch}
		if m.Err != nil {
			f.Unusable = fmt.Sprintf("it is unusable: %v", m.Err)
		} else {
			lifecycle.ReadIncarnationFile(&f)
		}
		all = append(all, f)
	}
	own := b.cfg.Node.MetadataLogDir
	if slices.ContainsFunc(all, func(f incarnation.Directory) bool { return filepath.Clean(f.Path) == filepath.Clean(own) }) {
		return all
	}
	f := incarnation.Directory{Path: own, Synced: true}
	if meta, err := nodedir.ReadMeta(own); err != nil {
		f.Unusable = err.Error()
	} else {
		f.ID = meta.DirectoryID
		lifecycle.ReadIncarnationFile(&f)
	}
	return append(all, f)
}

// controllerGrace is how long a broker that may serve without a quorum waits for a controller that might still be reachable. Metadata confirmed by a
// controller is preferable to the local copy.
const controllerGrace = 500 * time.Millisecond

// startsWithoutQuorum reports whether the broker must serve from its latest local image because no controller is available to confirm it. In either
// case, it starts the registrar before it returns.
func (b *Broker) startsWithoutQuorum(ctx context.Context) bool {
	if !b.identity.Resumes() && !b.identity.Interim() {
		b.waitReason.Store(&b.identity.Reason) // already logged by initIncarnation
		b.registrar.Notify(core.Started{})
		return false
	}
	own := b.ownRegistration(ctx)
	if ok, reason := b.identity.Serves(own); !ok {
		if b.identity.Outdated(own) && b.renewIncarnation("", false) {
			b.logger.Warn("the incarnation file is older than the metadata log; registering again as after an unclean shutdown")
		}
		b.requireController(reason)
		b.registrar.Notify(core.Started{})
		return false
	}
	if b.identity.Resumes() {
		b.registrar.Notify(core.Resumed{Epoch: b.identity.Epoch})
	} else {
		b.registrar.Notify(core.Interim{Epoch: b.identity.Previous})
	}
	var unreachable <-chan struct{} // nil on a combined node, whose local controller is always reachable
	if b.fetcher != nil {
		unreachable = b.fetcher.Unreachable()
	}
	select {
	case <-b.confirmed():
		return false
	case <-unreachable:
	case <-time.After(controllerGrace):
	case <-ctx.Done():
		return false
	}
	// Check again, because metadata fetched from other brokers may have changed this broker's registration.
	if ok, reason := b.identity.Serves(b.ownRegistration(ctx)); !ok {
		b.requireController(reason)
		return false
	}
	return true
}

// requireController records and logs the reason why the broker must wait for a controller.
func (b *Broker) requireController(reason string) {
	b.waitReason.Store(&reason)
	b.logger.Info("broker will not serve until a controller responds", "reason", reason)
}

// ownRegistration returns this broker's registration from its local copy of the metadata log, or nil if the copy has none.
func (b *Broker) ownRegistration(ctx context.Context) *incarnation.Registration {
	if b.fetcher != nil {
		if b.fetcher.Empty() {
			return nil
		}
		b.fetcher.Follow()
	}
	var own *image.Broker
	w := &imageWatch{func(im *image.Image) { own = im.Broker(kafka.BrokerID(b.cfg.Node.ID)) }}
	if b.source.AddPublisher(ctx, w) != nil || b.source.RemovePublisher(ctx, w) != nil || own == nil {
		return nil
	}
	return &incarnation.Registration{
		ID: own.IncarnationID, Epoch: own.Epoch, Fenced: own.Fenced, InControlledShutdown: own.InControlledShutdown,
		Same: lifecycle.RegisteredAs(own, b.registration),
	}
}
