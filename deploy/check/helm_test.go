package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	certmanagerv1 "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

const chart = "../helm/kvorum"

// helm runs Helm with the values, which are in YAML. Helm is on the PATH or where .ci/run installs it.
func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	cache, _ := os.UserCacheDir()
	program, err := exec.LookPath(filepath.Join(cache, "kvorum-kubernetes", "bin", "helm"))
	if err != nil {
		program, err = exec.LookPath("helm")
	}
	if err != nil {
		t.Skip("helm not found: run .ci/run tools")
	}
	cmd := exec.CommandContext(t.Context(), program, append(args, "--values", "-")...)
	cmd.Stdin, cmd.Env = strings.NewReader(values), []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func render(t *testing.T, release, values string) []runtime.Object {
	t.Helper()
	out, err := helm(t, values, "template", release, chart, "--namespace", "kafka")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return decode(t, chart, []byte(out))
}

func only[T runtime.Object](all []runtime.Object) (found []T) {
	for _, o := range all {
		if o, ok := o.(T); ok {
			found = append(found, o)
		}
	}
	return found
}

// examples covers every optional object and field of the chart.
var examples = map[string]string{
	"default":   `{}`,
	"unsecured": `{security: {enabled: false}, rack: {enabled: false}, console: {enabled: false}, hostSpread: preferred}`,
	"host racks": `{rack: {nodeLabel: kubernetes.io/hostname}, hostSpread: preferred, tieredStorage: {url: "s3://bucket"},
		config: {sasl.enabled.mechanisms: "SCRAM-SHA-512,OAUTHBEARER"}}`,
	"node port": `{mode: separate, controllers: {replicas: 5, replace: 0}, external: {type: NodePort, firstNodePort: 31000}, serviceMonitor: {enabled: true},
		networkPolicy: {httpNamespaces: [monitoring]}}`,
	"gateway": `{external: {type: TLSPassthrough, domain: example.com, passthrough: {parentRefs: [{name: edge, sectionName: tls}]}},
		tls: {certManager: {enabled: true, issuerRef: {kind: ClusterIssuer, name: company}}}}`,
	"ingress": `{external: {type: TLSPassthrough, domain: example.com, passthrough: {ingressClassName: nginx}}, tls: {certManager: {enabled: true}},
		console: {ingress: {host: ops.example.com, className: nginx, tlsSecret: ops, annotations: {a: b}}},
		networkPolicy: {httpFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]}}`,
	"declarations": `{mode: separate, apply: {prune: true, declarations: {topics: {orders: {}}, users: {billing: {passwordSecret: {name: billing}}}}}}`,
	"customized": `{image: {repository: example.com/kvorum, tag: "1", pullSecrets: [registry]}, clusterId: hG3xW7bqRkKq2m0yN5vUsA,
		brokers: {storage: {class: fast}, nodeSelector: {a: b}, tolerations: [{operator: Exists}], affinity: {nodeAffinity: {}}}, controllers: {replace: 2},
		security: {adminSecret: admin, superUsers: ["User:ops"]}, tls: {caSecret: a, raftCASecret: b, extraNames: ["*.example.com"], trustedCAConfigMap: c},
		external: {type: LoadBalancer, domain: example.com, port: 443, annotations: {a: b}, loadBalancerClass: lb, loadBalancerSourceRanges: [10.0.0.0/8]},
		tieredStorage: {url: "s3://bucket/prefix?region=eu-west-1", credentialsSecret: s3}, serviceMonitor: {enabled: true, labels: {a: b}},
		networkPolicy: {enabled: false},
		scaleDown: {throttle: 50MB}, serviceAccount: {annotations: {a: b}}, podAnnotations: {a: b}, podLabels: {a: b}, priorityClassName: high,
		extraEnv: [{name: A, value: b}], extraVolumes: [{name: x, emptyDir: {}}], extraVolumeMounts: [{name: x, mountPath: /x}]}`,
}

// TestChart checks that the chart passes Helm's linter, that its objects have no unknown fields, and that they refer to each other correctly.
func TestChart(t *testing.T) {
	for name, values := range examples {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if out, err := helm(t, values, "lint", "--strict", chart); err != nil {
				t.Errorf("%v: %s", err, out)
			}
			all := render(t, strings.Repeat("r", 53), values) // the longest release name that Helm accepts
			var pods []corev1.PodTemplateSpec
			for _, s := range only[*appsv1.StatefulSet](all) {
				pods = append(pods, s.Spec.Template)
				probes(t, &s.Spec.Template.Spec.Containers[0])
				mounts(t, &s.Spec.Template.Spec)
				spread(t, &s.Spec.Template.Spec)
				if len(s.Name) > 52 {
					t.Errorf("StatefulSet %s cannot create pods, because its name makes their revision label too long", s.Name)
				}
			}
			for _, j := range only[*batchv1.Job](all) {
				mounts(t, &j.Spec.Template.Spec)
			}
			for _, b := range only[*policyv1.PodDisruptionBudget](all) {
				selected(t, b.Name, pods, selectorOf(t, b.Spec.Selector))
			}
			for _, c := range only[*certmanagerv1.Certificate](all) {
				if s := c.Spec.SecretTemplate; s == nil || s.Labels["app.kubernetes.io/name"] != "kvorum" || s.Labels["app.kubernetes.io/instance"] == "" {
					t.Errorf("the Secret of Certificate %s lacks the labels by which the manual deletes it", c.Name)
				}
			}
			services(t, all, pods)
		})
	}
}

// mounts checks that a pod's containers mount only volumes that exist, and that the node's container cannot read a CA key.
func mounts(t *testing.T, pod *corev1.PodSpec) {
	t.Helper()
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, m := range c.VolumeMounts {
			if m.Name != "data" && !slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name }) {
				t.Errorf("container %s mounts the unknown volume %s", c.Name, m.Name)
			}
			if strings.HasPrefix(m.Name, "ca-") && c.Name != "configure" && c.Name != "watch-ca" {
				t.Errorf("container %s mounts the volume %s", c.Name, m.Name)
			}
			if strings.HasPrefix(m.MountPath, "/etc/ssl") {
				t.Errorf("container %s hides the image's CA certificates with the volume %s", c.Name, m.Name)
			}
		}
	}
}

// spread checks that a pod has no duplicate topology spread constraints, which the API server rejects.
func spread(t *testing.T, pod *corev1.PodSpec) {
	t.Helper()
	seen := map[string]bool{}
	for _, c := range pod.TopologySpreadConstraints {
		key := c.TopologyKey + " " + string(c.WhenUnsatisfiable)
		if seen[key] {
			t.Errorf("duplicate topology spread constraint %s", key)
		}
		seen[key] = true
	}
}

// services checks that each service selects pods, and that ServiceMonitors and TLSRoutes refer to ports of services.
func services(t *testing.T, all []runtime.Object, pods []corev1.PodTemplateSpec) {
	t.Helper()
	count := func(match func(*corev1.Service, corev1.ServicePort) bool) (n int) {
		for _, s := range only[*corev1.Service](all) {
			if slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return match(s, p) }) {
				n++
			}
		}
		return n
	}
	for _, s := range only[*corev1.Service](all) {
		delete(s.Spec.Selector, appsv1.StatefulSetPodNameLabel)
		if selected(t, s.Name, pods, labels.SelectorFromSet(s.Spec.Selector)); len(s.Name) > 63 {
			t.Errorf("the name of service %s is too long", s.Name)
		}
	}
	for _, m := range only[*monitoringv1.ServiceMonitor](all) {
		if n := count(func(s *corev1.Service, p corev1.ServicePort) bool {
			return selectorOf(t, &m.Spec.Selector).Matches(labels.Set(s.Labels)) && p.Name == m.Spec.Endpoints[0].Port
		}); n != 1 {
			t.Errorf("the ServiceMonitor scrapes %d services, want 1", n)
		}
	}
	for _, r := range only[*gatewayv1.TLSRoute](all) {
		to := r.Spec.Rules[0].BackendRefs[0]
		if count(func(s *corev1.Service, p corev1.ServicePort) bool {
			return s.Name == string(to.Name) && p.Port == *to.Port
		}) != 1 {
			t.Errorf("TLSRoute %s refers to no service port", r.Name)
		}
	}
}

func TestScalingLeavesThePodTemplateUnchanged(t *testing.T) {
	for name, values := range examples {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := helm(t, values, "template", "kvorum", chart, "--namespace", "kafka", "--set", "brokers.replicas=12")
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			scaled := only[*appsv1.StatefulSet](decode(t, chart, []byte(out)))
			for i, s := range only[*appsv1.StatefulSet](render(t, "kvorum", values)) {
				if !reflect.DeepEqual(s.Spec.Template, scaled[i].Spec.Template) {
					t.Errorf("scaling would restart the pods of %s", s.Name)
				}
			}
		})
	}
}

func TestConfigValuesAreWrittenAsProperties(t *testing.T) {
	all := render(t, "kvorum", `config: {log.retention.ms: 604800000000, auto.create.topics.enable: false, min.insync.replicas: 1, a: "x\\y\nb=c"}`)
	got := only[*appsv1.StatefulSet](all)[0].Spec.Template.Annotations["kvorum/broker.properties"]
	for _, want := range []string{"log.retention.ms=604800000000", "auto.create.topics.enable=false", "min.insync.replicas=1", `a=x\\y\nb=c`} {
		if !slices.Contains(strings.Split(got, "\n"), want) {
			t.Errorf("the properties lack %s:\n%s", want, got)
		}
	}
}

// A namespace whose ResourceQuota covers limits rejects a pod without them. For the hook, that would block every upgrade.
func TestEveryContainerCanHaveLimits(t *testing.T) {
	const limits = "{resources: {limits: {cpu: 1, memory: 1Gi}}}"
	all := render(t, "kvorum", "{mode: separate, tls: {caSecret: a}, apply: {declarations: {topics: {a: {}}}}, brokers: "+limits+", controllers: "+limits+
		", jobs: "+limits+"}")
	var containers []corev1.Container
	for _, s := range only[*appsv1.StatefulSet](all) {
		containers = slices.Concat(containers, s.Spec.Template.Spec.InitContainers, s.Spec.Template.Spec.Containers)
	}
	for _, j := range only[*batchv1.Job](all) {
		containers = append(containers, j.Spec.Template.Spec.Containers...)
	}
	for _, c := range containers {
		if len(c.Resources.Limits) != 2 {
			t.Errorf("container %s has the limits %v", c.Name, c.Resources.Limits)
		}
	}
}

func TestChartRejectsReleaseNamesThatServicesCannotHave(t *testing.T) {
	for _, release := range []string{"1st", "kafka.prod"} {
		if out, err := helm(t, "{}", "template", release, chart); err == nil || !strings.Contains(out, "must start with a letter") {
			t.Errorf("release %s: got %.300q (%v), want an error", release, out, err)
		}
	}
}

func TestChartRejectsBadValues(t *testing.T) {
	for values, want := range map[string]string{
		`broker: {replicas: 3}`:                                             "broker",
		`brokers: {replicas: three}`:                                        "replicas",
		`brokers: {storage: {size: 100GB}}`:                                 "size",
		`controllers: {replicas: 2}`:                                        "replicas",
		`mode: mixed`:                                                       "mode",
		`clusterId: CHANGE-ME`:                                              "clusterId",
		`external: {type: Route}`:                                           "type",
		`external: {port: 70000}`:                                           "port",
		`tieredStorage: {url: "gs://bucket"}`:                               "url",
		`safeStop: {maxWaitSeconds: 1h}`:                                    "maxWaitSeconds",
		`scaleDown: {maxWait: soon}`:                                        "maxWait",
		`security: {superUsers: [ops]}`:                                     "superUsers",
		`config: {a: [b]}`:                                                  "config",
		`{brokers: {replicas: 2}, replicationFactor: 2}`:                    "would remove controllers from the quorum",
		`{brokers: {replicas: 2}, mode: separate}`:                          "below replicationFactor",
		`controllers: {replace: 3}`:                                         "controllers.replace must be",
		`config: {advertised.listeners: x}`:                                 "cannot set advertised.listeners",
		`external: {type: TLSPassthrough}`:                                  "requires external.domain",
		`config: {sasl.enabled.mechanisms: OAUTHBEARER}`:                    "must include SCRAM-SHA-512",
		`config: {listener.name.clients.sasl.enabled.mechanisms: PLAIN}`:    "must include SCRAM-SHA-512",
		`tls: {caSecret: a, raftCASecret: a}`:                               "must be different CAs",
		`tls: {certManager: {issuerRef: {name: a}}}`:                        "issuerRef requires",
		`tls: {caSecret: a, certManager: {enabled: true}}`:                  "cannot be combined",
		`{external: {type: NodePort}, security: {enabled: false}}`:          "requires security.enabled",
		`{console: {ingress: {host: a}}, security: {enabled: false}}`:       "has no login",
		`{external: {type: NodePort}, tls: {certManager: {enabled: true}}}`: "cert-manager requires external.domain",
	} {
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			if out, err := helm(t, values, "template", "kvorum", chart); err == nil || !strings.Contains(out, want) {
				t.Errorf("got %.300q (%v), want an error with %q", out, err, want)
			}
		})
	}
}

// A pod does not start if it refers to a key that its Secret lacks.
func TestAzureNeedsNoAWSKeys(t *testing.T) {
	out, err := helm(t, `tieredStorage: {url: "azblob://container?account=a", credentialsSecret: azure}`, "template", "kvorum", chart)
	if err != nil || !strings.Contains(out, "key: AZURE_STORAGE_KEY") || strings.Contains(out, "AWS_") {
		t.Errorf("got %s (%v), want only the Azure key", out, err)
	}
}

func TestSafeStopsAreOnUnlessDisabled(t *testing.T) {
	for values, want := range map[string]string{`{}`: "true", `safeStop: {enabled: false}`: "false"} {
		out, err := helm(t, values, "template", "kvorum", chart)
		if err != nil || !strings.Contains(out, `enabled: "`+want) || !strings.Contains(out, "terminationGracePeriodSeconds: 86400") {
			t.Errorf("%s: got %.300q (%v), want enabled=%s and the default grace period", values, out, err, want)
		}
	}
}
