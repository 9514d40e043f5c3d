//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/kubetest"
)

const (
	nodeName    = "node"
	nodeAddress = "203.0.113.1" // the Pods get the following addresses
	echoPort    = "3000"
)

// kubelet runs the suite's echo server for each Pod with that image. Other Pods only become ready: the suite's CoreDNS
// would forward queries to public resolvers. A deleted Pod stays in the state Terminating.
type kubelet struct {
	t      *testing.T
	server *kubetest.Server
	last   netip.Addr // of the newest Pod
	logs   sync.Map   // *podLog by NAMESPACE/NAME
}

type object = map[string]any

type pod struct {
	Metadata struct {
		Name, Namespace string
		Labels          map[string]string
	}
	Spec struct {
		Containers []struct {
			Image string
			Env   []struct {
				Name, Value string
				ValueFrom   struct{ FieldRef struct{ FieldPath string } }
			}
			VolumeMounts []struct{ Name, MountPath string }
		}
		Volumes []struct {
			Name              string
			Secret, ConfigMap struct {
				SecretName, Name string
				Items            []struct{ Key, Path string }
			}
		}
	}
}

func startKubelet(t *testing.T, server *kubetest.Server) {
	k := &kubelet{t: t, server: server, last: netip.MustParseAddr(nodeAddress)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", k.serveLog)
	api := httptest.NewTLSServer(mux) // the API server doesn't verify the certificates of kubelets
	t.Cleanup(api.Close)
	address := api.Listener.Addr().(*net.TCPAddr)
	_, _, err := server.Request("POST", "/api/v1/nodes", object{"metadata": object{"name": nodeName}, "status": object{
		"addresses":       []object{{"type": "InternalIP", "address": address.IP}},
		"daemonEndpoints": object{"kubeletEndpoint": object{"Port": address.Port}},
	}})
	must(t, err)

	dir := t.TempDir()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for sleep.For(t.Context(), 200*time.Millisecond) {
			var pods struct{ Items []pod }
			if err := k.get("/api/v1/pods?fieldSelector=spec.nodeName=", &pods); err != nil {
				t.Error(err)
			}
			for _, p := range pods.Items {
				root := filepath.Join(dir, p.Metadata.Namespace, p.Metadata.Name)
				if k.mount(p, root) != nil {
					continue // the suite creates Secrets after the Pods that need them
				}
				if err := k.run(p, root); err != nil {
					t.Errorf("Pod %s: %v", p.Metadata.Name, err)
					return
				}
			}
		}
	})
}

func (k *kubelet) get(path string, into any) error {
	_, response, err := k.server.Request("GET", path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(response, into)
}

// mount writes the items of a Pod's Secrets and ConfigMaps to ROOT/VOLUME/PATH.
func (k *kubelet) mount(p pod, root string) error {
	namespace := "/api/v1/namespaces/" + p.Metadata.Namespace
	for _, v := range p.Spec.Volumes {
		write := func(path string, data []byte) error {
			if err := os.MkdirAll(filepath.Join(root, v.Name), 0o700); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(root, v.Name, path), data, 0o600)
		}
		for _, item := range v.Secret.Items {
			var secret struct{ Data map[string][]byte }
			if err := k.get(namespace+"/secrets/"+v.Secret.SecretName, &secret); err != nil {
				return err
			}
			if err := write(item.Path, secret.Data[item.Key]); err != nil {
				return err
			}
		}
		for _, item := range v.ConfigMap.Items {
			var configMap struct{ Data map[string]string }
			if err := k.get(namespace+"/configmaps/"+v.ConfigMap.Name, &configMap); err != nil {
				return err
			}
			if err := write(item.Path, []byte(configMap.Data[item.Key])); err != nil {
				return err
			}
		}
	}
	return nil
}

// run starts a Pod, and reports it as ready.
func (k *kubelet) run(p pod, root string) error {
	k.last = k.last.Next()
	if strings.Contains(p.Spec.Containers[0].Image, "/echo-basic:") {
		if err := k.startEcho(p, root, k.last); err != nil {
			return err
		}
	}
	path := "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
	metadata := object{"name": p.Metadata.Name, "labels": p.Metadata.Labels} // an update of the status also replaces the labels
	status, _, err := k.server.Request("POST", path+"/binding", object{"metadata": metadata, "target": object{"name": nodeName}})
	if err == nil {
		status, _, err = k.server.Request("PUT", path+"/status", object{"metadata": metadata, "status": object{
			"phase": "Running", "podIP": k.last, "conditions": []object{{"type": "Ready", "status": "True"}},
		}})
	}
	if status == http.StatusNotFound { // its test has ended
		return nil
	}
	return err
}

// startEcho starts the echo server in a network namespace of its own, because it listens on all addresses.
func (k *kubelet) startEcho(p pod, root string, address netip.Addr) error {
	log := new(podLog)
	k.logs.Store(p.Metadata.Namespace+"/"+p.Metadata.Name, log)
	// The shell waits for the end of its input, which tells it that eth0 exists.
	cmd := command("sh", "-c", `read -r _; ip address add "$1" peer "$2" dev eth0 && ip link set eth0 up && exec "$0"`, *echo, address.String(), nodeAddress)
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET
	cmd.Env, cmd.Stdout, cmd.Stderr = environment(p, root), log, log
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	k.t.Cleanup(func() { kill(cmd) })
	ip := command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(fmt.Sprintf("link add name pod%d type veth peer name eth0 netns %[1]d\naddress add %s peer %s dev pod%[1]d\nlink set pod%[1]d up\n",
		cmd.Process.Pid, nodeAddress, address))
	if output, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, output)
	}
	input.Close()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		// An attempt before eth0 is up would wait a second for the next ARP request.
		if output := log.since(time.Time{}); output != "" || time.Since(began) > time.Minute {
			conn, err := net.DialTimeout("tcp", net.JoinHostPort(address.String(), echoPort), time.Second)
			if err == nil {
				return conn.Close()
			}
			if time.Since(began) > time.Minute {
				return fmt.Errorf("%w: %s", err, output)
			}
		}
	}
}

// environment returns the container's variables, with the paths of mounted files changed to the paths below root.
func environment(p pod, root string) []string {
	container := p.Spec.Containers[0]
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace}
	env := []string{"PATH=" + os.Getenv("PATH")}
	for _, e := range container.Env {
		value := e.Value + fields[e.ValueFrom.FieldRef.FieldPath]
		for _, m := range container.VolumeMounts {
			if rest, ok := strings.CutPrefix(e.Value, m.MountPath+"/"); ok {
				value = filepath.Join(root, m.Name, rest)
			}
		}
		env = append(env, e.Name+"="+value)
	}
	return env
}

// serveLog responds to the API server. The tests of mirroring count requests in these logs.
func (k *kubelet) serveLog(w http.ResponseWriter, r *http.Request) {
	since, _ := time.Parse(time.RFC3339, r.FormValue("sinceTime")) // without it, the whole log
	if log, ok := k.logs.Load(r.PathValue("namespace") + "/" + r.PathValue("pod")); ok {
		fmt.Fprint(w, log.(*podLog).since(since))
	}
}

type podLog struct {
	mu     sync.Mutex // guards writes
	writes []logWrite
}

type logWrite struct {
	at   time.Time
	text string
}

func (l *podLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, logWrite{time.Now(), string(p)})
	return len(p), nil
}

func (l *podLog) since(t time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	for _, w := range l.writes {
		if !w.at.Before(t) {
			text.WriteString(w.text)
		}
	}
	return text.String()
}
