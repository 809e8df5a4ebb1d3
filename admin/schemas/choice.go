package schemas

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// topicSubject selects the subject that serializers use by default: TOPIC-value or TOPIC-key.
const topicSubject = "topic"

// Choice selects the schema used to encode keys or values.
type Choice struct {
	// ID is the schema ID in the registry, or 0.
	ID int
	// Subject is the subject to look up if ID is 0. If it is empty, the topic's default subject is used.
	Subject string
	// Version is the subject version, or -1 for the latest.
	Version int
	// File is the path of a schema file, and Text is its content. The schema must already be registered under Subject, unless Register is set.
	File, Text string
	Register   bool
	// Message is the name of a Protobuf message. If it is empty, the first message in the file is used.
	Message string
}

// ParseChoice parses "topic", ID, SUBJECT, SUBJECT:VERSION or @FILE. It does not read the file.
func ParseChoice(text string) (c Choice, err error) {
	c.Version = -1
	file, isFile := strings.CutPrefix(text, "@")
	id, notID := strconv.Atoi(text)
	switch i := strings.LastIndexByte(text, ':'); {
	case text == "" || isFile && file == "":
		return c, errors.New("no schema specified")
	case isFile:
		c.File = file
	case text == topicSubject:
	case notID == nil && (id < 1 || id > math.MaxInt32):
		return c, fmt.Errorf("invalid schema ID %s", text)
	case notID == nil:
		c.ID = id
	default:
		if c.Subject = text; i > 0 {
			version, err := strconv.Atoi(text[i+1:])
			if err == nil && version > 0 {
				c.Subject, c.Version = text[:i], version
			} else if text[i+1:] == "latest" {
				c.Subject = text[:i]
			}
		}
	}
	return c, nil
}

// subject returns the subject for a topic's keys or values.
func (c *Choice) subject(topic string, key bool) string {
	switch {
	case c.Subject != "":
		return c.Subject
	case key:
		return topic + "-key"
	}
	return topic + "-value"
}

// schemaType determines the type of a schema from its file extension. A .json file can contain JSON Schema or Avro.
func schemaType(file, text string) (sr.SchemaType, error) {
	switch ending := filepath.Ext(file); ending {
	case ".avsc", ".avro":
		return sr.TypeAvro, nil
	case ".proto":
		return sr.TypeProtobuf, nil
	case ".json":
		v, err := jsonvalue.Parse([]byte(text))
		object, _ := v.(map[string]any)
		if object["type"] == "record" {
			return sr.TypeAvro, err
		}
		return sr.TypeJSON, err
	}
	return 0, errors.New("unknown file extension: use .avsc (Avro), .proto (Protobuf) or .json (JSON Schema)")
}
