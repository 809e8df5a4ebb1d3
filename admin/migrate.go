package admin

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/migrate"
	"kvorum/migration"
	"kvorum/migration/export"
	"kvorum/migration/kraft"
	"kvorum/migration/mirror"
	"kvorum/migration/progress"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
	"kvorum/protocol"
	"kvorum/security/login"
)

// Migration holds the settings for migrating a cluster from ZooKeeper to KRaft.
type Migration struct {
	// ZooKeeper is the brokers' zookeeper.connect, with the chroot if there is one.
	ZooKeeper string
	// Entrance holds the security settings for connecting to ZooKeeper. TLS and Digest, if set, override the corresponding settings in it.
	Entrance zk.Security
	TLS      *tls.Config
	Digest   string
	// Bootstrap is a comma-separated list of brokers, as HOST:PORT. If it is empty, the brokers registered in ZooKeeper are used.
	Bootstrap string
	// Controllers is a comma-separated list of the target controllers, as HOST:PORT. If it is empty, the checks that need the controllers are skipped.
	Controllers string
	// Security holds the TLS and SASL settings; nil means plaintext without authentication. ControllerSecurity, if set, overrides it for the
	// controllers.
	Security, ControllerSecurity *login.Settings
	// ControllerAccess, if not nil, replaces Controllers and ControllerSecurity. It may have ThroughBrokers.
	ControllerAccess *Access
	// ControllersSkipped, if not nil, makes the controllers optional for Plan: if they cannot be queried, Plan calls it
	// with the reason instead of reporting a blocker.
	ControllersSkipped func(error)
	// PasswordSecret is the brokers' password.encoder.secret, or "" if they have none.
	PasswordSecret string
	// Timeout limits connecting to ZooKeeper and each request to a broker.
	Timeout time.Duration
	// Progress, if not nil, is called with the number of znodes read so far.
	Progress func(nodes int)
	// PasswordCipher is the brokers' password.encoder.cipher.algorithm. If it is "", Restore keeps the cipher of each broker's stored passwords.
	PasswordCipher string
}

// Plan reports what a migration will do and what blocks it. It reads ZooKeeper and queries the brokers, and it changes nothing. A failed request to a
// broker or controller becomes a finding in the plan. Plan returns an error only if ZooKeeper cannot be read or ctx ends.
func (m *Migration) Plan(ctx context.Context) (*migration.Plan, error) { return m.internal().Plan(ctx) }

// KRaft holds the settings for reaching a cluster with a KRaft quorum of Apache Kafka or kvorum controllers.
type KRaft struct {
	// Controllers is a comma-separated list of running controllers, as HOST:PORT.
	Controllers string
	// Bootstrap is a comma-separated list of brokers, as HOST:PORT. If it is empty, the brokers in the metadata are used, at a listener whose protocol
	// matches Security.
	Bootstrap string
	// Security holds the TLS and SASL settings; nil means plaintext without authentication. ControllerSecurity, if set, overrides it for the
	// controllers.
	Security, ControllerSecurity *login.Settings
	// Timeout limits each request.
	Timeout time.Duration
	// ThroughBrokers, if not nil, reaches the quorum and its metadata log in place of Controllers.
	ThroughBrokers *Access
}

// Plan reports what a migration to kvorum controllers will do and what blocks it. It reads the metadata from the running controllers and queries the
// brokers, and it changes nothing. A failed broker request becomes a finding in the plan.
func (k *KRaft) Plan(ctx context.Context) (*kraft.Plan, error) { return k.internal().Plan(ctx) }

// Verify compares the final state in a stopped controller's directory, or in a .checkpoint file, with the metadata of the running controllers. It
// changes nothing.
func (k *KRaft) Verify(ctx context.Context, path string) (*kraft.Comparison, error) {
	return k.internal().Verify(ctx, path)
}

// VerifySettings compares the configs of the running controllers with the configs that a plan has recorded for the old controllers.
func (k *KRaft) VerifySettings(ctx context.Context, plan *kraft.Plan) ([]migration.Finding, error) {
	return k.internal().VerifySettings(ctx, plan)
}

// Export writes all of Kafka's znodes to file, which must not exist. The file contains secrets and is readable only by its owner. It is fsynced when
// Export returns, and it does not exist after an error. Export does not modify ZooKeeper.
func (m *Migration) Export(ctx context.Context, file string) (_ *export.Export, err error) {
	return m.internal().Export(ctx, file)
}

// ReadZooKeeperExport reads a file written by Migration.Export into memory. See [migrate.ReadZooKeeperExport].
func ReadZooKeeperExport(file string) (*export.Export, *znode.Tree, error) {
	return migrate.ReadZooKeeperExport(file)
}

// LocateZooKeeper returns the zookeeper.connect of the brokers in Bootstrap or, if they are in KRaft mode, of the controllers.
func (m *Migration) LocateZooKeeper(ctx context.Context) (string, error) {
	return m.internal().LocateZooKeeper(ctx)
}

// CheckCluster returns an error unless the brokers in Bootstrap have the cluster ID that is stored in ZooKeeper.
func (m *Migration) CheckCluster(ctx context.Context) error { return m.internal().CheckCluster(ctx) }

// ZooKeeperRestore describes the changes that bring ZooKeeper up to date with the metadata log after a finalized migration. See
// [migrate.ZooKeeperRestore].
type ZooKeeperRestore = migrate.ZooKeeperRestore

// Restore updates ZooKeeper to the end of the metadata log of a finalized migration, so that brokers can start in ZooKeeper mode again. It starts
// from ZooKeeper's current contents, or from the export that was saved when the migration was finalized, and applies the later changes.
//
// path is the log directory of the last active controller, which must be stopped. export may be "" if ZooKeeper still holds the cluster. Unless
// execute is set, Restore only reports what it would change.
//
// Stop all controllers and brokers first, because changes that they make during the restore are lost. Restore fails if a broker is running in
// ZooKeeper mode or is the ZooKeeper controller. It is safe to retry after an error. When it returns, its writes are durable on a majority of the
// ZooKeeper servers.
func (m *Migration) Restore(ctx context.Context, path, export string, execute bool) (*ZooKeeperRestore, error) {
	return m.internal().Restore(ctx, path, export, execute)
}

// MigrationProgress returns the status of a ZooKeeper migration from the controllers at bootstrap, a comma-separated list of HOST:PORT. The status
// comes from the active controller or, if no reachable controller is active, from the first reachable one. address identifies that controller.
func MigrationProgress(ctx context.Context, bootstrap string, timeout time.Duration) (p *progress.Progress, address string, err error) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.MigrationProgress(ctx)
}

// MigrationProgress is like the MigrationProgress function, but supports TLS and SASL. See [migrate.Progress].
func (a Access) MigrationProgress(ctx context.Context) (p *progress.Progress, address string, err error) {
	return migrate.Progress(ctx, a)
}

// AlterMigration requests a migration action from the active controller among those at bootstrap, and waits for it to complete. If another controller
// becomes active, AlterMigration retries with that controller until the timeout. Completed steps are not repeated.
func AlterMigration(ctx context.Context, bootstrap string, action protocol.MigrationAction, timeout time.Duration) error {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.AlterMigration(ctx, action)
}

// AlterMigration is like the AlterMigration function, but supports TLS and SASL. See [migrate.Alter].
func (a Access) AlterMigration(ctx context.Context, action protocol.MigrationAction) error {
	return migrate.Alter(ctx, a, action)
}

// VerifySettings compares the configs of the controllers with the configs of the brokers. A comparison that is not possible is a blocking finding. Call it
// before you finalize a migration, because AlterMigration compares nothing.
func (m *Migration) VerifySettings(ctx context.Context) []migration.Finding {
	return m.internal().VerifySettings(ctx)
}

// Verify compares ZooKeeper's contents with the metadata log at the offset recorded in /migration. It changes nothing. path is as for OpenMetadata;
// "" uses the log of the running controllers in m, and also compares their configs with the brokers' configs.
//
// ZooKeeper has no snapshot reads. If the metadata changes during the read, or differs from the running controllers' metadata, Verify retries a few
// times and returns the result of the last attempt.
func (m *Migration) Verify(ctx context.Context, path string) (*mirror.Comparison, error) {
	return m.internal().Verify(ctx, path)
}

func (m *Migration) internal() *migrate.Migration {
	return &migrate.Migration{
		ZooKeeper: m.ZooKeeper, Entrance: m.Entrance, TLS: m.TLS, Digest: m.Digest, PasswordSecret: m.PasswordSecret, PasswordCipher: m.PasswordCipher,
		Bootstrap: m.Bootstrap, Controllers: m.Controllers, Security: m.Security, ControllerSecurity: m.ControllerSecurity,
		Timeout: m.Timeout, Progress: m.Progress, ControllersSkipped: m.ControllersSkipped,
		ControllerAccess: optionalAccess(m.ControllerAccess),
	}
}

func (k *KRaft) internal() *migrate.KRaft {
	return &migrate.KRaft{
		Controllers: k.Controllers, Bootstrap: k.Bootstrap, Security: k.Security, ControllerSecurity: k.ControllerSecurity, Timeout: k.Timeout,
		ThroughBrokers: optionalAccess(k.ThroughBrokers),
	}
}

func optionalAccess(a *Access) connection.Access {
	if a == nil {
		return nil
	}
	return *a
}
