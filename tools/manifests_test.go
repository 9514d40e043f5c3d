// Package tools contains the tests that need large libraries. It is in a separate module, so that the module grapevine
// doesn't depend on these libraries.
package tools

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"
)

// workload contains the fields that StatefulSets and Deployments have in common.
type workload struct {
	name     string
	selector *metav1.LabelSelector
	pod      corev1.PodTemplateSpec
	claims   []corev1.PersistentVolumeClaim
}

// The manifests contain only fields that Kubernetes knows. Names and labels that refer to another part of the manifests
// are correct.
func TestKubernetesManifests(t *testing.T) {
	files, err := filepath.Glob("../packaging/kubernetes/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no manifests: %v", err)
	}
	var workloads []workload
	var services []*corev1.Service
	selectors := map[string]map[string]string{} // selectors of services and disruption budgets
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			var kind metav1.TypeMeta
			if err := yaml.Unmarshal([]byte(document), &kind); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			decode := func(into any) {
				if err := yaml.UnmarshalStrict([]byte(document), into); err != nil {
					t.Errorf("%s: %s: %v", file, kind.Kind, err)
				}
			}
			switch kind.APIVersion + " " + kind.Kind {
			case "apps/v1 StatefulSet":
				s := new(appsv1.StatefulSet)
				decode(s)
				workloads = append(workloads, workload{s.Name, s.Spec.Selector, s.Spec.Template, s.Spec.VolumeClaimTemplates})
			case "apps/v1 Deployment":
				d := new(appsv1.Deployment)
				decode(d)
				workloads = append(workloads, workload{d.Name, d.Spec.Selector, d.Spec.Template, nil})
			case "v1 Service":
				s := new(corev1.Service)
				decode(s)
				services = append(services, s)
				selectors["service "+s.Name] = s.Spec.Selector
			case "policy/v1 PodDisruptionBudget":
				b := new(policyv1.PodDisruptionBudget)
				decode(b)
				selectors["disruption budget "+b.Name] = b.Spec.Selector.MatchLabels
			case "v1 Namespace", "v1 ServiceAccount", "kustomize.config.k8s.io/v1beta1 Kustomization",
				"rbac.authorization.k8s.io/v1 Role", "rbac.authorization.k8s.io/v1 RoleBinding",
				"rbac.authorization.k8s.io/v1 ClusterRole", "rbac.authorization.k8s.io/v1 ClusterRoleBinding",
				"gateway.networking.k8s.io/v1 GatewayClass":
				// TestKubernetes in packaging checks these with an API server.
			case "v1 Secret":
				s := new(corev1.Secret)
				if decode(s); len(s.Data)+len(s.StringData) > 0 {
					t.Errorf("%s: the Secret %s has data", file, s.Name)
				}
			default:
				t.Errorf("%s: unexpected %+v", file, kind)
			}
		}
	}
	for _, w := range workloads {
		w.check(t)
	}
	for name, selector := range selectors {
		found := false
		for _, w := range workloads {
			found = found || matches(selector, w.pod.Labels)
		}
		if !found {
			t.Errorf("%s selects no pods", name)
		}
	}
	for _, s := range services {
		for _, w := range workloads {
			for _, port := range s.Spec.Ports {
				if target := port.TargetPort; target.Type == intstr.String && matches(s.Spec.Selector, w.pod.Labels) && !w.hasPort(target.StrVal) {
					t.Errorf("service %s: %s has no port %q", s.Name, w.name, target.StrVal)
				}
			}
		}
	}
}

func matches(selector, labels map[string]string) bool {
	all := maps.Clone(labels)
	maps.Copy(all, selector)
	return len(selector) > 0 && maps.Equal(all, labels)
}

func (w workload) hasPort(name string) bool {
	for _, port := range w.pod.Spec.Containers[0].Ports {
		if port.Name == name {
			return true
		}
	}
	return false
}

func (w workload) check(t *testing.T) {
	if !matches(w.selector.MatchLabels, w.pod.Labels) {
		t.Errorf("%s does not select its own pods", w.name)
	}
	volumes := map[string]bool{}
	for _, v := range w.pod.Spec.Volumes {
		volumes[v.Name] = true
	}
	for _, c := range w.claims {
		volumes[c.Name] = true
	}
	c := w.pod.Spec.Containers[0]
	for _, mount := range c.VolumeMounts {
		if !volumes[mount.Name] {
			t.Errorf("%s mounts %q, which is no volume", w.name, mount.Name)
		}
	}
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if probe == nil || !w.hasPort(probe.HTTPGet.Port.StrVal) {
			t.Errorf("%s: a probe is missing, or its port: %+v", w.name, probe)
		}
	}
}

// Docker Compose accepts compose.yaml.
func TestComposeFile(t *testing.T) {
	file := "../packaging/compose/compose.yaml"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	project, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir: filepath.Dir(file), ConfigFiles: []types.ConfigFile{{Filename: file, Content: text}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, service := range project.Services {
		for _, volume := range service.Volumes {
			if !strings.HasPrefix(name, "node-") && (volume.Source == "voter-secret" || volume.Source == "edge-token" && !volume.ReadOnly) {
				t.Errorf("%s is no voter, but has the volume %s", name, volume)
			}
		}
		if name != "shop" && !service.ReadOnly {
			t.Errorf("%s can write to its root file system", name)
		}
	}
	// The command line of agent announce contains the name of the network.
	if got := project.Networks["default"].Name; got != "grapevine_default" {
		t.Errorf("the network is %q", got)
	}
}
