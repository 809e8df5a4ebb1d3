// Package peer runs Apache Kafka for interoperability tests: its brokers and controllers as processes on loopback, its command line tools, and its
// Java clients under the control of a driver. Tests use it to check kvorum against an independent implementation. The jars are downloaded with Maven
// once and kept in the user's cache directory.
package peer

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// Version is a release of Apache Kafka.
type Version string

// The releases that kvorum is tested with: the last one that supports ZooKeeper, the one whose responses and tool output are recorded, and the
// latest.
const (
	V39 Version = "3.9.2"
	V43 Version = "4.3.1"
	V44 Version = "4.4.0"
)

// V38 is a release that must be upgraded before a migration. It is available only through RequireServer.
const V38 Version = "3.8.1"

// Versions lists the releases that most suites run with, oldest first.
var Versions = []Version{V39, V43}

// Kit is an Apache Kafka release that is downloaded and ready to run.
type Kit struct {
	Version Version

	home      string   // directory with the jars and compiled classes of all releases
	classpath string   // the driver's classes, followed by the release's jars
	small     []string // smallJVM plus the class archive options
}

//go:embed pom.xml streams.xml tiered.xml clustertests.xml java/*.java
var sources embed.FS

// Require returns the kit for a release. The test is skipped if peers are not enabled, if Java is missing, or if the jars cannot be downloaded with
// Maven.
func Require(t testing.TB, v Version) *Kit {
	t.Helper()
	testtier.Peers(t)
	k, err := open(t, v)
	testtier.Needs(t, "Apache Kafka "+string(v), err)
	return k
}

// RequireServer is like Require for an older Kafka 3 release. The kit runs servers, but has no driver.
func RequireServer(t testing.TB, v Version) *Kit {
	t.Helper()
	testtier.Peers(t)
	home, unlock, err := lockHome()
	testtier.Needs(t, "Apache Kafka "+string(v), err)
	defer unlock()
	jars := filepath.Join(home, "kafka-"+string(v))
	testtier.Needs(t, "Apache Kafka "+string(v), errors.Join(fetch("pom.xml", v, home, jars), writeLogging(home)))
	return &Kit{Version: v, home: home, classpath: filepath.Join(jars, "*"), small: smallJVM}
}

// opened caches the kits of this test binary.
var opened struct {
	sync.Mutex
	kits map[Version]*Kit
	errs map[Version]error
}

// open builds a kit once per release and test binary.
func open(t testing.TB, v Version) (*Kit, error) {
	opened.Lock()
	defer opened.Unlock()
	if opened.kits == nil {
		opened.kits, opened.errs = map[Version]*Kit{}, map[Version]error{}
	}
	if opened.kits[v] == nil && opened.errs[v] == nil {
		opened.kits[v], opened.errs[v] = build(t, v)
	}
	return opened.kits[v], opened.errs[v]
}

// build downloads and compiles the parts of a kit that are not cached yet.
func build(t testing.TB, v Version) (*Kit, error) {
	home, unlock, err := lockHome()
	if err != nil {
		return nil, err
	}
	defer unlock()
	jars := filepath.Join(home, "kafka-"+string(v))
	var profiles []string
	if v.major() >= 4 {
		profiles = []string{"-P", "log4j2"}
	}
	if err := fetch("pom.xml", v, home, jars, profiles...); err != nil {
		return nil, err
	}
	if err := writeLogging(home); err != nil {
		return nil, err
	}
	// Java expands the wildcard itself, which keeps the command line short.
	k := &Kit{Version: v, home: home, classpath: filepath.Join(jars, "*"), small: smallJVM}
	driver, err := k.compile()
	if err != nil {
		return nil, err
	}
	k.classpath = driver + ":" + k.classpath
	return k, k.archive(t, driver)
}

// lockHome returns the directory that caches jars and classes, and locks it until the caller calls unlock. The lock is needed because go test runs
// the suites of several packages concurrently.
func lockHome() (home string, unlock func(), err error) {
	for _, tool := range []string{"java", "javac"} {
		if _, err := exec.LookPath(tool); err != nil {
			return "", nil, fmt.Errorf("%s is not installed: install a JDK, version 25 or later", tool)
		}
	}
	if home = os.Getenv("KVORUM_PEERS_HOME"); home == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return "", nil, fmt.Errorf("no cache directory for the jars, set KVORUM_PEERS_HOME: %w", err)
		}
		home = filepath.Join(cache, "kvorum-peers")
	}
	if err := os.MkdirAll(home, 0o755); err != nil {
		return "", nil, err
	}
	lock, err := os.OpenFile(filepath.Join(home, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		lock.Close()
		return "", nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	return home, func() { lock.Close() }, nil
}

// fetch downloads the dependencies that a POM lists for a release into the directory jars. The directory is created atomically when the download is
// complete.
func fetch(pom string, v Version, home, jars string, more ...string) error {
	if _, err := os.Stat(jars); err == nil {
		return nil
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		return errors.New("jars not found in " + jars + ", and mvn is not installed to download them")
	}
	part, err := os.MkdirTemp(home, "part-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(part)
	text, err := sources.ReadFile(pom)
	if err != nil {
		return err
	}
	file, into := filepath.Join(part, "pom.xml"), filepath.Join(part, "jars")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return err
	}
	args := append([]string{"-q", "-B", "-f", file, "-Dkafka.version=" + string(v), "dependency:copy-dependencies", "-DoutputDirectory=" + into,
		"-DincludeScope=runtime"}, more...)
	if out, err := exec.Command("mvn", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("download jars with mvn: %w: %s", err, firstLine(out))
	}
	return os.Rename(into, jars)
}

// Jar downloads an additional jar of the release, such as a plugin, and returns a directory that contains only that jar. The test is skipped if the
// jar is unavailable.
func (k *Kit) Jar(t testing.TB, artifact string) string {
	t.Helper()
	dir := filepath.Join(k.home, artifact+"-"+string(k.Version))
	testtier.Needs(t, artifact, k.fetchJar(artifact, dir))
	return dir
}

func (k *Kit) fetchJar(artifact, dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	part, err := os.MkdirTemp(k.home, "part-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(part)
	out, err := exec.Command("mvn", "-q", "-B", "dependency:copy", "-Dartifact=org.apache.kafka:"+artifact+":"+string(k.Version),
		"-DoutputDirectory="+part).CombinedOutput()
	if err != nil {
		return fmt.Errorf("download %s with mvn: %w: %s", artifact, err, firstLine(out))
	}
	if err := os.Rename(part, dir); err != nil && !errors.Is(err, fs.ErrExist) { // another process may have downloaded it first
		return err
	}
	return nil
}

// compile compiles this package's Java sources against the release and returns the path of the resulting jar. The file name includes a hash of the
// sources.
func (k *Kit) compile() (string, error) {
	names, err := fs.Glob(sources, "java/*.java")
	if err != nil {
		return "", err
	}
	sort.Strings(names)
	hash := sha256.New()
	for _, name := range names {
		text, err := sources.ReadFile(name)
		if err != nil {
			return "", err
		}
		hash.Write(text)
	}
	driver := filepath.Join(k.home, fmt.Sprintf("driver-%s-%s.jar", k.Version, hex.EncodeToString(hash.Sum(nil)[:8])))
	if _, err := os.Stat(driver); err == nil {
		return driver, nil
	}
	part, err := os.MkdirTemp(k.home, "part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part)
	if err := os.CopyFS(part, sources); err != nil {
		return "", err
	}
	if k.Version == V44 {
		if err := rename(filepath.Join(part, "java", "Tools.java"), "common.utils.Exit;", "common.utils.internals.Exit;"); err != nil {
			return "", err
		}
	}
	into := filepath.Join(part, "classes")
	args := []string{"-nowarn", "-d", into, "-cp", k.classpath}
	for _, name := range names {
		args = append(args, filepath.Join(part, name))
	}
	if out, err := exec.Command("javac", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile the Java client: %w: %s", err, out)
	}
	packed := filepath.Join(part, "driver.jar")
	if out, err := exec.Command("jar", "--create", "--file", packed, "-C", into, ".").CombinedOutput(); err != nil {
		return "", fmt.Errorf("create the Java client jar: %w: %s", err, out)
	}
	return driver, os.Rename(packed, driver)
}

// rename replaces a class name in a source file, for a release in which the class has moved.
func rename(file, from, to string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, bytes.Replace(text, []byte(from), []byte(to), 1), 0o644)
}

// major returns the major version number.
func (v Version) major() int { return int(v[0] - '0') }

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	return line
}

// Configurations for Log4j 1 and Log4j 2. Both write warnings and errors to stderr.
const (
	log4j1 = `log4j.rootLogger=WARN, stderr
log4j.appender.stderr=org.apache.log4j.ConsoleAppender
log4j.appender.stderr.target=System.err
log4j.appender.stderr.layout=org.apache.log4j.PatternLayout
log4j.appender.stderr.layout.ConversionPattern=[%d] %p %m (%c)%n
`
	log4j2 = `Configuration:
  status: WARN
  Appenders:
    Console: {name: E, target: SYSTEM_ERR, PatternLayout: {pattern: "[%d] %p %m (%c)%n"}}
  Loggers:
    Root: {level: WARN, AppenderRef: [{ref: E}]}
`
)

func writeLogging(home string) error {
	if err := os.WriteFile(filepath.Join(home, "log4j.properties"), []byte(log4j1), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(home, "log4j2.yaml"), []byte(log4j2), 0o644)
}

// smallJVM holds the JVM options for tests that run many nodes: a small heap, and only the C1 compiler, which starts a node faster than tiered
// compilation.
var smallJVM = []string{"-Xms64m", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

// javaArgs returns the arguments of the java command that runs a class.
func (k *Kit) javaArgs(class string, args ...string) []string {
	return k.javaArgsWith(k.small, class, args...)
}

func (k *Kit) javaArgsWith(jvm []string, class string, args ...string) []string {
	out := append(slices.Clone(jvm),
		"-Djava.awt.headless=true",
		"-Dlog4j.configuration=file:"+filepath.Join(k.home, "log4j.properties"),
		"-Dlog4j2.configurationFile=file:"+filepath.Join(k.home, "log4j2.yaml"),
		"-cp", k.classpath, class,
	)
	return append(out, args...)
}
