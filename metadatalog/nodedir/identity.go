package nodedir

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/record"
)

// MetadataDir is the directory of the metadata log within a log directory. All kvorum-specific files are stored in it, because an Apache Kafka broker
// refuses to start if a log directory contains unknown subdirectories.
const MetadataDir = "__cluster_metadata-0"

// IdentityFile holds a controller's kvorum-specific identity.
const IdentityFile = "kvorum.node"

// QuorumStateFile is the file in which Apache Kafka controllers store their votes (KafkaMetadataLog).
const QuorumStateFile = "quorum-state"

// identityVersion is the latest format of IdentityFile that this build supports.
const identityVersion = 1

// Identity is what `kvorum storage format` records for a controller in addition to meta.properties.
type Identity struct {
	// Version is the file's format version.
	Version int `json:"version"`
	// Instance is generated randomly at each formatting, so that a directory that was wiped and reformatted is a different Raft replica.
	Instance uint64 `json:"formatting_instance"`
	// Voters is the initial quorum: node IDs, directory IDs and Kafka endpoints.
	Voters []Voter `json:"voters"`
	// Joins is true if Voters is empty, which means that the controller joins a running quorum.
	Joins bool `json:"joins,omitempty"`
	// Removed is true if the controller was removed from its quorum, in which case it does not try to become a voter again automatically. Others holds
	// the Raft addresses (host:port) of the other controllers at that time.
	Removed bool                    `json:"removed,omitempty"`
	Others  map[kafka.NodeID]string `json:"others,omitempty"`
	// Superseded is true if the removed controller has seen another process run as its node. It then never replaces that voter automatically.
	Superseded bool `json:"superseded,omitempty"`
	// Bootstrap holds the encoded records with which an empty log starts.
	Bootstrap [][]byte `json:"bootstrap"`
	// EpochBase is added to the Raft term, so that epochs are higher than any epoch in an imported log.
	EpochBase kafka.LeaderEpoch `json:"epoch_base"`
}

// Voter is one controller of the quorum.
type Voter struct {
	ID          kafka.NodeID      `json:"id"`
	DirectoryID kafka.DirectoryID `json:"directory_id"`
	Host        string            `json:"host"`
	Port        uint16            `json:"port"`
	Listener    string            `json:"listener"`
	// Raft is the voter's Raft address as host:port, or "" if it is known only from the configuration.
	Raft string `json:"raft,omitempty"`
}

// KRaftVoters returns the initial quorum as a control record.
func (i *Identity) KRaftVoters() record.KRaftVoters {
	var out record.KRaftVoters
	for _, v := range i.Voters {
		endpoints := []record.VoterEndpoint{{Name: v.Listener, Host: v.Host, Port: v.Port}}
		if host, port, err := net.SplitHostPort(v.Raft); err == nil {
			if number, err := strconv.ParseUint(port, 10, 16); err == nil {
				endpoints = append(endpoints, record.VoterEndpoint{Name: record.RaftListener, Host: host, Port: uint16(number)})
			}
		}
		out.Voters = append(out.Voters, record.QuorumVoter{
			VoterID: v.ID, VoterDirectoryID: v.DirectoryID, Endpoints: endpoints,
			KRaftVersionFeature: record.KRaftVersionRange{MinSupportedVersion: 0, MaxSupportedVersion: 1},
		})
	}
	return out
}

// BootstrapRecords decodes the records with which an empty log starts.
func (i *Identity) BootstrapRecords() ([]record.Message, error) {
	out := make([]record.Message, 0, len(i.Bootstrap))
	for n, value := range i.Bootstrap {
		m, err := record.Decode(value)
		if err != nil {
			return nil, fmt.Errorf("bootstrap record %d: %w", n, err)
		}
		out = append(out, m)
	}
	return out, nil
}

// ReadIdentity reads a controller's identity from its metadata directory.
func ReadIdentity(metadataDir string) (*Identity, error) {
	path := filepath.Join(metadataDir, IdentityFile)
	text, err := readSmall(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(metadataDir, QuorumStateFile)); err == nil {
			return nil, fmt.Errorf("%s: %w as a kvorum controller; it belongs to an Apache Kafka controller, so run `kvorum storage format --import` to import it "+
				"into a new directory (docs/migrate/kraft.md)", metadataDir, ErrNotFormatted)
		}
		return nil, fmt.Errorf("%s: %w as a kvorum controller; if this controller has lost its metadata log, run `kvorum storage replace-controller -c "+
			"server.properties`, or `kvorum quorum recover` if a majority of controllers have lost theirs (docs/operate/repair.md); for a new controller, run "+
			"`kvorum storage format` on an empty directory", metadataDir, ErrNotFormatted)
	}
	if err != nil {
		return nil, AsCorrupt(err)
	}
	var id Identity
	if err := DecodeJSON(path, []byte(text), &id); err != nil {
		return nil, err
	}
	if id.Version != identityVersion {
		return nil, fmt.Errorf("%s has format %d, but this release supports only format %d; use a newer kvorum release", path, id.Version, identityVersion)
	}
	if id.Instance == 0 || (len(id.Voters) == 0) != id.Joins {
		return nil, Corruptf("%s is corrupt: the formatting instance or the voters are missing", path)
	}
	return &id, nil
}

// WriteIdentity creates metadataDir and durably writes id to it.
func WriteIdentity(metadataDir string, id *Identity) error {
	if err := os.MkdirAll(metadataDir, vfs.RestrictedDir); err != nil {
		return fmt.Errorf("create the metadata directory: %w", err)
	}
	id.Version = identityVersion
	return WriteJSON(filepath.Join(metadataDir, IdentityFile), id)
}

// ParseVoters parses the value of --initial-controllers, a comma-separated list of ID@HOST:PORT:DIRECTORY-ID. listener is the name of the controller
// listener.
func ParseVoters(text, listener string) ([]Voter, error) {
	var voters []Voter
	seen := map[kafka.NodeID]bool{}
	for _, item := range strings.Split(text, ",") {
		v, err := parseVoter(strings.TrimSpace(item))
		if err != nil {
			return nil, fmt.Errorf("initial controller %q: %w", item, err)
		}
		if seen[v.ID] {
			return nil, fmt.Errorf("initial controller %q: duplicate ID %d", item, v.ID)
		}
		seen[v.ID] = true
		v.Listener = listener
		voters = append(voters, v)
	}
	return voters, nil
}

func parseVoter(item string) (v Voter, err error) {
	id, rest, ok := strings.Cut(item, "@")
	last := strings.LastIndexByte(rest, ':')
	if !ok || last < 0 {
		return v, errors.New("expected ID@HOST:PORT:DIRECTORY-ID")
	}
	address, directory := rest[:last], rest[last+1:]
	colon := strings.LastIndexByte(address, ':')
	if colon <= 0 {
		return v, errors.New("expected ID@HOST:PORT:DIRECTORY-ID")
	}
	if _, err = fmt.Sscanf(id, "%d", &v.ID); err != nil || v.ID < 0 || fmt.Sprint(v.ID) != id {
		return v, fmt.Errorf("ID %q is not a non-negative integer", id)
	}
	v.Host = strings.Trim(address[:colon], "[]")
	if _, err = fmt.Sscanf(address[colon+1:], "%d", &v.Port); err != nil || v.Port == 0 || fmt.Sprint(v.Port) != address[colon+1:] {
		return v, fmt.Errorf("port %q is not a number from 1 to 65535", address[colon+1:])
	}
	if v.DirectoryID, err = kafka.ParseUUID(directory); err != nil {
		return v, err
	}
	if v.DirectoryID.Reserved() {
		return v, fmt.Errorf("directory ID %s is reserved", v.DirectoryID)
	}
	return v, nil
}

// FormattingFile reports whether name is a file that formatting writes to the metadata directory. The presence of such a file does not imply that a
// log exists.
func FormattingFile(name string) bool {
	return name == IdentityFile || strings.HasPrefix(name, IdentityFile+".") && strings.HasSuffix(name, ".tmp")
}
