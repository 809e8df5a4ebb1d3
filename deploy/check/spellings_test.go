package check

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// everyConfigType has a config of each type in config-types.yaml, and one with a listener prefix.
const everyConfigType = `config: {auto.create.topics.enable: false, delete.topic.enable: true, log.retention.ms: 604800000000,
  log.cleaner.min.cleanable.ratio: 0.25, kvorum.balancer.mode: "off", kvorum.console.cluster.name: prod, listener.name.clients.ssl.key.password: a}`

// verbatim matches the values that the chart copies into its objects. They mean what they mean in a manifest, and the API server validates them.
var verbatim = regexp.MustCompile(`/(podSecurityContext|affinity|tolerations|requests|limits|extraVolumes|extraVolumeMounts|ingressAnnotations)$`)

// loadValues returns the chart's defaults, merged with the overrides.
func loadValues(t *testing.T, overrides ...string) map[string]any {
	t.Helper()
	defaults, err := os.ReadFile(chart + "/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]any{}
	for _, text := range append([]string{string(defaults)}, overrides...) {
		var values map[string]any
		if err := yaml.Unmarshal([]byte(text), &values); err != nil {
			t.Fatal(err)
		}
		merge(all, values)
	}
	return all
}

func merge(into, from map[string]any) {
	for key, value := range from {
		old, wasMap := into[key].(map[string]any)
		if inner, isMap := value.(map[string]any); wasMap && isMap {
			merge(old, inner)
		} else {
			into[key] = value
		}
	}
}

func asJSON(value any) string {
	text, _ := json.Marshal(value) // The value was decoded from JSON.
	return string(text)
}

// writeValues returns value as YAML. replace returns the text for the value at a JSON pointer, or "" to keep the value.
func writeValues(path string, value any, replace func(path string, value any) string) string {
	if verbatim.MatchString(path) {
		return asJSON(value)
	}
	if text := replace(path, value); text != "" {
		return text
	}
	var parts []string
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			parts = append(parts, asJSON(key)+": "+writeValues(path+"/"+key, inner, replace))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		for i, inner := range value {
			parts = append(parts, writeValues(fmt.Sprint(path, "/", i), inner, replace))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return asJSON(value)
}

// A spelling returns the YAML that a user might write for a value, and YAML that says unambiguously what the user means. It returns empty strings for a
// value that it does not apply to.
type spelling func(path string, value any) (written, meant string)

// unquoted spells every boolean as yes or no and every integer in a format, and replaces all text with a word that YAML does not read as text.
func unquoted(yes, no, format, word string) spelling {
	return func(_ string, value any) (string, string) {
		switch value := value.(type) {
		case bool:
			return map[bool]string{true: yes, false: no}[value], asJSON(value)
		case int64:
			return fmt.Sprintf(format, value), asJSON(value)
		case string:
			return word, asJSON(word)
		}
		return "", ""
	}
}

// wrapped puts every scalar into a format.
func wrapped(format string) spelling {
	return func(_ string, value any) (string, string) {
		switch value.(type) {
		case bool, int64, float64, string:
			return fmt.Sprintf(format, value), asJSON(value)
		}
		return "", ""
	}
}

var (
	// generated matches the output that is random, or that is a hash of the values.
	generated = regexp.MustCompile(`-(finish|rollout)-[0-9a-f]{8}|(?m)^  (password|tls\.crt|tls\.key|clusterId): .*`)
	// rejection matches a line of an error that names values.
	rejection = regexp.MustCompile(`at '([^']*)': (?:missing propert(?:y|ies) '(.*)')?`)
)

// checkSpelling applies a spelling to all values together, because a run of Helm for each would take minutes. It then restores the values that Helm's error
// names. The remaining values must render the objects that the user means. It returns the paths of the remaining values.
func checkSpelling(t *testing.T, values map[string]any, spell spelling) []string {
	t.Helper()
	written, meant := map[string]string{}, map[string]string{}
	writeValues("", values, func(path string, value any) string {
		if text, meaning := spell(path, value); text != "" {
			written[path], meant[path] = text, meaning
		}
		return ""
	})
	if len(written) == 0 {
		t.Fatal("the spelling applies to no value")
	}
	with := func(texts map[string]string) string {
		return writeValues("", values, func(path string, _ any) string { return texts[path] })
	}
	for len(written) > 0 {
		out, err := helm(t, with(written), "template", "kvorum", chart)
		if err == nil {
			checkSameObjects(t, out, with(meant))
			break
		}
		before := len(written)
		for _, match := range rejection.FindAllStringSubmatch(out, -1) {
			for name := range strings.SplitSeq(match[2], "', '") {
				path := strings.TrimSuffix(match[1]+"/"+name, "/")
				delete(written, path)
				delete(meant, path)
			}
		}
		if len(written) == before {
			t.Fatalf("the error names none of the values %v: %s", written, out)
		}
	}
	return slices.Collect(maps.Keys(written))
}

// checkSameObjects checks that out is what the chart renders for values.
func checkSameObjects(t *testing.T, out, values string) {
	t.Helper()
	want, err := helm(t, values, "template", "kvorum", chart)
	if err != nil {
		t.Fatalf("the chart accepts the spelling, but rejects its meaning: %s", want)
	}
	lines := func(text string) []string {
		return append(strings.Split(generated.ReplaceAllString(text, ""), "\n"), "the end")
	}
	got := lines(out)
	for i, line := range lines(want) {
		if got[i] != line {
			t.Fatalf("a value was silently changed: got %q, want %q", got[i], line)
		}
	}
}

// The test walks values.yaml, so it covers a new value automatically.
func TestEverySpellingMeansTheSameOrIsRejected(t *testing.T) {
	t.Parallel()
	values := loadValues(t, examples["customized"], everyConfigType, `{mode: separate, console: {ingress: {host: a.example}}, external: {firstNodePort: 31000}}`)
	for name, c := range map[string]struct {
		spell    spelling
		accepted []string
	}{
		"off":      {unquoted("on", "off", "%d.0", "off"), []string{"/config/kvorum.balancer.mode", "/config/delete.topic.enable", "/rack/enabled"}},
		"yes":      {unquoted("yes", "no", "%de0", "yes"), []string{"/config/log.retention.ms", "/brokers/replicas"}},
		"fraction": {unquoted("True", "FALSE", "%#x", "2025.1"), []string{"/config/kvorum.console.cluster.name"}},
		"digits":   {unquoted("y", "n", "%+d", "20270101"), []string{"/config/kvorum.console.cluster.name"}},
		"quoted":   {wrapped(`"%v"`), []string{"/config/log.retention.ms", "/config/delete.topic.enable"}},
		"list":     {wrapped(`["%v"]`), nil},
		"map":      {wrapped(`{a: "%v"}`), nil},
		"large integer": {func(_ string, value any) (string, string) {
			switch value.(type) {
			case int64, string:
				return "9007199254740993", `"9007199254740993"`
			}
			return "", ""
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			accepted := checkSpelling(t, values, c.spell)
			for _, path := range c.accepted {
				if !slices.Contains(accepted, path) {
					t.Errorf("the chart rejects %s", path)
				}
			}
		})
	}
}

func TestLargeRoundIntegerNeedsNoQuotes(t *testing.T) {
	t.Parallel()
	for number, accepted := range map[string]bool{"9000000000000000000": true, "10000000000000000000": false, "9223372036854775807": false} {
		out, err := helm(t, "config: {log.retention.ms: "+number+"}", "template", "kvorum", chart)
		if (err == nil) != accepted || accepted && !strings.Contains(out, "log.retention.ms="+number) {
			t.Errorf("%s: got %.300q (%v), want accepted = %t", number, out, err, accepted)
		}
	}
}

// A key without a value is null, for which Helm deletes the default.
func TestNullMeansTheDefaultOrIsRejected(t *testing.T) {
	t.Parallel()
	for depth := 1; depth <= 3; depth++ {
		checkSpelling(t, loadValues(t), func(path string, value any) (string, string) {
			if strings.Count(path, "/") != depth {
				return "", ""
			}
			return "null", asJSON(value)
		})
	}
}

// Helm gives a number from --set another type than a number from a file.
func TestSetMeansTheSameAsAValuesFile(t *testing.T) {
	t.Parallel()
	const extra = `{image: {tag: v1}, config: {log.cleaner.max.compaction.lag.ms: "9223372036854775807"}}`
	values := loadValues(t, examples["customized"], everyConfigType, extra)
	args, index := []string{"template", "kvorum", chart}, regexp.MustCompile(`/([0-9]+)`)
	text := writeValues("", values, func(path string, value any) string {
		if written, _ := wrapped("%v")(path, value); written != "" {
			name := strings.NewReplacer(".", `\.`, "/", ".").Replace(index.ReplaceAllString(path[1:], "[$1]"))
			args = append(args, "--set", name+"="+written)
		}
		return ""
	})
	out, err := helm(t, text, args...)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkSameObjects(t, out, text)
}

// goMemoryLimits returns the values of GOMEMLIMIT in the StatefulSets, controllers first.
func goMemoryLimits(t *testing.T, values string) (limits []string) {
	t.Helper()
	for _, s := range only[*appsv1.StatefulSet](render(t, "kvorum", values)) {
		for _, variable := range s.Spec.Template.Spec.Containers[0].Env {
			if variable.Name == "GOMEMLIMIT" {
				limits = append(limits, variable.Value)
			}
		}
	}
	return limits
}

func TestEveryQuantitySetsGOMEMLIMIT(t *testing.T) {
	t.Parallel()
	quantities := []string{
		"2Gi", "1.5Gi", ".5Gi", "+2.Gi", "0900Mi", "2097152Ki", "0.1Ti", "1Pi", "1Ei", "2000000k", "1500M", "2G", "0.01T", "1P", "1E",
		"2147483648", `"2147483648"`, "2e9", `"1.5E+9"`, "1288490188800m", "2000000000000000u", "2000000000000000000n",
	}
	for pair := range slices.Chunk(quantities, 2) {
		var want []string
		for _, text := range pair {
			quantity := resource.MustParse(strings.Trim(text, `"`))
			want = append(want, fmt.Sprintf("%dMiB", quantity.Value()*3/4>>20))
		}
		const values = "{mode: separate, controllers: {resources: {limits: {memory: %s}}}, brokers: {resources: {limits: {memory: %s}}}}"
		if got := goMemoryLimits(t, fmt.Sprintf(values, pair[0], pair[1])); !slices.Equal(got, want) {
			t.Errorf("limits %v: got GOMEMLIMIT %v, want %v", pair, got, want)
		}
	}
	for values, want := range map[string][]string{
		`brokers: {resources: {limits: null}}`:        nil,
		`extraEnv: [{name: GOMEMLIMIT, value: 1GiB}]`: {"1GiB"},
	} {
		if got := goMemoryLimits(t, values); !slices.Equal(got, want) {
			t.Errorf("%s: got GOMEMLIMIT %v, want %v", values, got, want)
		}
	}
}

func TestMisspelledValuesHaveARemedy(t *testing.T) {
	t.Parallel()
	for values, remedies := range map[string][]string{
		`brokers: {resources: {limits: {memory: 2GB}}}`:                      {"not a Kubernetes quantity"},
		`brokers: {resources: {limits: {memory: 512m}}}`:                     {"use the suffix Mi or Gi"},
		`extraEnv: [{name: GOMEMLIMIT, value: 1.5Gi}]`:                       {"suffix MiB or GiB"},
		`config: {a: null, delete.topic.enable: "yes", num.partitions: 1.5}`: {"remove the entry", "write true or false", "write only digits"},
	} {
		out, err := helm(t, values, "template", "kvorum", chart)
		for _, want := range remedies {
			if err == nil || !strings.Contains(out, want) {
				t.Errorf("%s: got %.500q (%v), want an error with %q", values, out, err, want)
			}
		}
	}
}
