package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

func testS3(a *app) {
	a.need("weed", "python3")
	if exec.Command(testutil.Tool(a, "python3"), "-c", "import boto3").Run() != nil {
		testutil.Missing(a, "boto3 is not installed")
	}
	address := porttest.Reserve(a)
	identities := `{"identities":[{"name":"test","credentials":[{"accessKey":"key","secretKey":"secret"}],"actions":["Admin"]}]}`
	args := []string{
		"server", "-dir", a.dir, "-ip", "127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB", "1024", "-volume.max", "100",
		"-s3", "-s3.config", writeFile(a.T, "s3.json", []byte(identities)), "-s3.port", portOf(address), "-s3.port.iceberg", "0",
		"-s3.localSocket", a.path("s3.sock"), "-filer.localSocket", a.path("filer.sock"),
	}
	for _, flag := range []string{"master.port", "volume.port", "filer.port", "master.port.grpc", "volume.port.grpc", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, "-"+flag, portOf(porttest.Reserve(a)))
	}
	startListening(a.T, address, "weed", args...)
	a.startGateway()
	a.gateway.put("routes/s3", fmt.Sprintf(`{"path":"/{**key}","backends":["http://%s"],"compression":{"enabled":false},
		"pathPolicy":{"keep":["emptySegment","dotSegment"],"allow":["backslash","encodedDelimiter"]}}`, address))
	a.compare("http://"+address, []string{a.http, a.https}, func(origin, bucket string) string {
		return a.run("", nil, "python3", "testdata/apps/s3.py", origin, bucket, a.authority, strconv.Itoa(a.megabytes()))
	}, "wrong secret: SignatureDoesNotMatch", "'a b': same", "multipart: same", "presigned GET: 200 same")
}

func testEtcd(a *app) {
	a.need("etcd", "etcdctl")
	address, peers := porttest.Reserve(a), "http://"+porttest.Reserve(a)
	startListening(a.T, address, "etcd", "--data-dir", a.path("etcd"), "--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
	a.startGateway()
	route := func(cluster string) {
		a.gateway.put("clusters/"+cluster, fmt.Sprintf(`{"destinations":{"a":"http://%s"},"http2":%q}`, address, cluster))
		a.gateway.put("routes/etcd", fmt.Sprintf(`{"path":"/{**method}","cluster":%q,"idleTimeout":"24h"}`, cluster))
	}
	a.compare("http://"+address, []string{a.http, a.https}, func(origin, prefix string) string {
		route("auto")
		flags := []string{"--endpoints", origin, "--dial-timeout", "2m", "--command-timeout", "2m"}
		if origin == a.https {
			flags = append(flags, "--cacert", a.authority)
		}
		ctl := func(stdin string, args ...string) string {
			return a.run(stdin, nil, "etcdctl", append(flags, args...)...)
		}
		follow := func(args ...string) *bufio.Scanner {
			cmd := exec.CommandContext(a.Context(), testutil.Tool(a, "etcdctl"), append(flags, args...)...)
			cmd.Stderr = a.Output()
			out, err := cmd.StdoutPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				a.Fatal(err)
			}
			a.Cleanup(func() { cmd.Wait() })
			return bufio.NewScanner(out)
		}
		lease := strings.Fields(ctl("", "lease", "grant", "600"))[1]
		watch, alive := follow("watch", "--prefix", prefix, "--rev", "1"), follow("lease", "keep-alive", lease)
		var got strings.Builder
		event := func(result string) {
			got.WriteString(result)
			for range 3 { // the type, the key and the value
				watch.Scan()
				got.WriteString(watch.Text() + " ")
			}
		}
		alive.Scan()
		got.WriteString(alive.Text())
		event(ctl("", "put", prefix+"/a", "1", "--lease", lease))
		route("on") // the streams stay on the connections of the first cluster
		a.gateway.must("DELETE", "/v1/kv/gateway/clusters/auto?wait=local", "")
		event(ctl(fmt.Sprintf("value(\"%s/a\") = \"1\"\n\nput %[1]s/b won\n\nput %[1]s/b lost\n\n", prefix), "txn"))
		a.gateway.kill()
		a.gateway = startAgent(a.T, a.data, a.flags...)
		event(ctl(strings.Repeat("x", 50_000), "put", prefix+"/large") + ctl("", "lease", "keep-alive", "--once", lease))
		event(ctl("", "lease", "revoke", lease))
		return strings.NewReplacer(prefix, "PREFIX", lease, "LEASE").Replace(got.String())
	}, "keepalived", "PUT PREFIX/b won", "DELETE PREFIX/a")
}

func testGit(a *app) {
	a.need("git")
	git := func(args ...string) string {
		return a.run("", []string{
			"GIT_CONFIG_GLOBAL=/dev/null", "GIT_SSL_CAINFO=" + a.authority,
			"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com",
		}, "git", append([]string{"-C", a.dir, "-c", "core.compression=0", "-c", "init.defaultBranch=main"}, args...)...)
	}
	program := testutil.Tool(a, "git")
	backend := &cgi.Handler{Path: program, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + a.dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=a"}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TransferEncoding = nil // package cgi refuses chunked bodies, but git reads them to their end
		http.NewResponseController(w).EnableFullDuplex()
		backend.ServeHTTP(w, r)
	}))
	defer server.Close()
	a.startGateway()
	a.gateway.put("routes/git", fmt.Sprintf(`{"path":"/{**rest}","backends":[%q]}`, server.URL))
	git("init", "work")
	large, _ := io.ReadAll(io.LimitReader(rand.Reader, int64(a.megabytes())<<20))
	if err := os.WriteFile(a.path("work/large"), large, 0o600); err != nil {
		a.Fatal(err)
	}
	git("-C", "work", "add", ".")
	git("-C", "work", "commit", "-m", "add a large file")
	a.compare(server.URL, []string{a.http, a.https}, func(origin, name string) string {
		git("init", "--bare", name+".git")
		url := origin + "/" + name + ".git"
		git("-C", "work", "push", url, "main")
		git("clone", url, name)
		return git("ls-remote", url) + git("-C", name, "hash-object", "large")
	}, git("-C", "work", "hash-object", "large"))
}
