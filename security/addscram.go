package security

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/metadatalog/image"
)

// saltBytes is the length of a generated salt.
const saltBytes = 24

// ParseAddScram parses the argument of "storage format --add-scram" (KIP-900):
//
//	SCRAM-SHA-256=[name=alice,password=secret,iterations=8192,salt="base64"]
//
// saltedpassword="base64" can replace password, and then requires salt. Otherwise iterations and salt are optional, and a missing salt is read from
// random. The error messages match Apache Kafka's ScramParser. Unlike that parser, ParseAddScram also rejects an empty name and a password combined
// with a salted password.
func ParseAddScram(arg string, random io.Reader) (image.ScramCredential, error) {
	var none image.ScramCredential
	m, values, err := splitAddScram(arg)
	if err != nil {
		return none, err
	}
	take := func(key string) (string, bool) {
		v, ok := values[key]
		delete(values, key)
		return v, ok
	}
	name, ok := take("name")
	if !ok || name == "" {
		return none, addScramError("You must supply 'name' to add-scram")
	}
	salt, err := addScramBytes(take, "salt", "salt")
	if err != nil {
		return none, err
	}
	iterations, err := addScramIterations(take)
	if err != nil {
		return none, err
	}
	password, hasPassword := take("password")
	salted, err := addScramBytes(take, "saltedpassword", "saltedPassword")
	switch {
	case err != nil:
		return none, err
	case !hasPassword && salted == nil:
		return none, addScramError("You must supply one of 'password' or 'saltedpassword' to add-scram")
	case hasPassword && salted != nil:
		return none, addScramError("You must supply only one of 'password' or 'saltedpassword' to add-scram")
	case salted != nil && salt == nil:
		return none, addScramError("You must supply 'salt' with 'saltedpassword' to add-scram")
	case len(values) > 0:
		return none, addScramError("Unknown SCRAM configurations: %s", strings.Join(slices.Sorted(maps.Keys(values)), ", "))
	}
	if err := checkAddScramIterations(iterations, m); err != nil {
		return none, err
	}
	if salt == nil {
		salt = make([]byte, saltBytes)
		if _, err := io.ReadFull(random, salt); err != nil {
			return none, fmt.Errorf("generate a salt for %s: %w", name, err)
		}
	}
	if salted != nil {
		return ScramFromSalted(name, m, salted, salt, iterations)
	}
	return ScramFromPassword(name, m, password, salt, iterations)
}

// splitAddScram splits the argument into the mechanism and its values. If a key is repeated, the last value wins.
func splitAddScram(arg string) (image.ScramMechanism, map[string]string, error) {
	arg = strings.TrimSpace(arg)
	name, list, ok := strings.Cut(arg, "=")
	if !ok {
		return 0, nil, addScramError("Failed to find equals sign in SCRAM argument '%s'", arg)
	}
	var m image.ScramMechanism
	for _, known := range []image.ScramMechanism{image.ScramSHA256, image.ScramSHA512} {
		if name == ScramMechanismName(known) {
			m = known
		}
	}
	switch {
	case m == 0:
		return 0, nil, addScramError("The add-scram mechanism %s is not supported.", name)
	case !strings.HasPrefix(list, "["):
		return 0, nil, addScramError("Expected configuration string to start with [")
	case len(list) < 2 || !strings.HasSuffix(list, "]"):
		return 0, nil, addScramError("Expected configuration string to end with ]")
	}
	components := strings.Split(list[1:len(list)-1], ",")
	for len(components) > 1 && components[len(components)-1] == "" { // Java's String.split drops trailing empty strings
		components = components[:len(components)-1]
	}
	values := make(map[string]string, len(components))
	for _, component := range components {
		key, value, ok := strings.Cut(component, "=")
		if !ok {
			return 0, nil, addScramError("No equals sign found in SCRAM component: %s", component)
		}
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			value = value[1 : len(value)-1]
		}
		values[key] = value
	}
	return m, values, nil
}

// addScramBytes removes and decodes a base64 value, with optional padding. It returns nil if the key is absent.
func addScramBytes(take func(string) (string, bool), key, shown string) ([]byte, error) {
	text, ok := take(key)
	if !ok {
		return nil, nil
	}
	b, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
	if err != nil {
		return nil, addScramError("Failed to decode given %s: %s", shown, text)
	}
	if b == nil {
		b = []byte{}
	}
	return b, nil
}

func addScramIterations(take func(string) (string, bool)) (int, error) {
	text, ok := take("iterations")
	if !ok {
		return MinScramIterations, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return 0, addScramError("Failed to parse iterations count: %s", text)
	}
	return int(n), nil
}

func checkAddScramIterations(n int, m image.ScramMechanism) error {
	name := strings.ReplaceAll(ScramMechanismName(m), "-", "_")
	switch {
	case n < MinScramIterations:
		return addScramError("The 'iterations' value must be >= %d for add-scram using %s", MinScramIterations, name)
	case n > MaxScramIterations:
		return addScramError("The 'iterations' value must be <= %d for add-scram using %s", MaxScramIterations, name)
	}
	return nil
}

// addScramError returns an error with Apache Kafka's wording, which is capitalized.
func addScramError(format string, args ...any) error {
	return fmt.Errorf(format, args...)
}
