package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// stream is a connection that announces an instance.
type stream struct {
	t      *testing.T
	lines  *bufio.Scanner
	status int
	detail string // error message of a rejected announcement
}

// announces announces an instance over the socket, with a token unless it is empty.
func (p *process) announces(route, id, path, token string) *stream {
	p.t.Helper()
	body := fmt.Sprintf(`{"routeId":%q,"instanceId":%q,"path":%q,"address":"http://%s.test:1"}`, route, id, path, id)
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodPost, "http://agent/v1/announce", strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := p.client.Do(request)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { response.Body.Close() })
	s := &stream{t: p.t, lines: bufio.NewScanner(response.Body), status: response.StatusCode}
	if s.status != http.StatusOK {
		var problem struct{ Code, Detail string }
		if err := json.NewDecoder(response.Body).Decode(&problem); err != nil || problem.Code != "denied" {
			p.t.Fatalf("refused with %d %+v, %v", s.status, problem, err)
		}
		s.detail = problem.Detail
		return s
	}
	s.await("accepted")
	return s
}

// await reads until an event of the given name, and returns its line.
func (s *stream) await(event string) string {
	s.t.Helper()
	for s.lines.Scan() {
		if strings.Contains(s.lines.Text(), fmt.Sprintf(`"event":%q`, event)) {
			return s.lines.Text()
		}
	}
	s.t.Fatalf("the stream ended without %s: %v", event, s.lines.Err())
	return ""
}

// hashOf returns the hash of a token, as in gateway/config/announce.
func hashOf(token string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(token))) }

func (p *process) setPolicy(value string) {
	p.t.Helper()
	if code, _, said := p.cli("config", "set", "gateway/config/announce", value); code != 0 {
		p.t.Fatalf("config set: exit %d, %s", code, said)
	}
}

// A policy rejects announcements with a clear message. If it changes, it also applies to existing announcements.
func TestAnnouncementPolicy(t *testing.T) {
	p := startAgent(t, t.TempDir())
	open := p.announces("shop", "open", "/shop/{**rest}", "")
	granted := p.announces("warehouse", "granted", "/warehouse/{**rest}", "secret")
	p.setPolicy(fmt.Sprintf(`{"default":"deny","grants":[{"token":%q,"routes":["ware*"],"paths":["/warehouse/**"]}]}`, hashOf("secret")))

	if line := open.await("withdrawn"); !strings.Contains(line, `gateway/config/announce does not allow clients without a token to announce route \"shop\" at path \"/shop/{**rest}\"`) {
		t.Errorf("event withdrawn: %s", line)
	}
	if open.lines.Scan() {
		t.Errorf("another event after the last one: %s", open.lines.Text())
	}
	if got := p.listed(); len(got) != 1 || got["http://granted.test:1"] != "warehouse/granted healthy" {
		t.Errorf("instances %v; want only the granted one, unchanged", got)
	}
	for _, c := range []struct{ route, path, token, detail string }{
		{"warehouse", "/warehouse/{**rest}", "", `does not allow clients without a token to announce route "warehouse"`},
		{"warehouse", "/warehouse/{**rest}", "guessed", `does not allow clients with token hash ` + hashOf("guessed")[:12] + `… to announce route "warehouse"`},
		{"shop", "/warehouse/{**rest}", "secret", `route "shop" at path "/warehouse/{**rest}"`},
		{"warehouse", "/shop/{**rest}", "secret", `route "warehouse" at path "/shop/{**rest}"`},
	} {
		s := p.announces(c.route, "new", c.path, c.token)
		if s.status != http.StatusForbidden || !strings.Contains(s.detail, c.detail) {
			t.Errorf("%s at %s with %q: %d %s; want 403 %s", c.route, c.path, c.token, s.status, s.detail, c.detail)
		}
	}
	// None of this has affected the existing instance.
	another := p.announces("warehouse2", "another", "/warehouse/two/{**rest}", "secret")
	if got := p.listed(); len(got) != 2 || got["http://granted.test:1"] != "warehouse/granted healthy" {
		t.Errorf("listed %v", got)
	}
	// Without a grant, all instances are withdrawn. Without a policy, all are allowed.
	p.setPolicy(`{"default":"deny"}`)
	granted.await("withdrawn")
	another.await("withdrawn")
	testutil.Eventually(t, "nobody is left", func() bool { return len(p.listed()) == 0 })
	if code, _, said := p.cli("config", "delete", "gateway/config/announce"); code != 0 {
		t.Fatalf("config delete: exit %d, %s", code, said)
	}
	p.announces("shop", "open", "/shop/{**rest}", "").await("applied")
}

// The grant would cover both instances, so only their leases show which one is withdrawn.
func TestReviewOfAnnouncementPolicy(t *testing.T) {
	dir := t.TempDir()
	p := startAgent(t, dir)
	p.announces("shop", "open", "/shop", "").await("applied")
	p.announces("warehouse", "granted", "/warehouse", "secret").await("applied")
	file := filepath.Join(dir, "policy.yaml")
	policy := fmt.Appendf(nil, "config: {announce: {default: deny, grants: [{token: %q}]}}", hashOf("secret"))
	if err := os.WriteFile(file, policy, 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, said := p.cli("config", "diff", "-f", file, "--check", "--strict")
	if code != 3 || !strings.Contains(out+said, `serve route "shop"`) || strings.Contains(out+said, "warehouse") {
		t.Errorf("got exit %d, %s%s; want a finding only about shop", code, out, said)
	}
}

// agent announce reports a rejection, and has a nonzero exit code.
func TestAnnouncementPolicyOfTheWrapper(t *testing.T) {
	dir := t.TempDir()
	p := startAgent(t, dir)
	p.setPolicy(fmt.Sprintf(`{"default":"deny","grants":[{"token":%q}]}`, hashOf("secret")))
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--addr", "unix://" + p.socket, "--route", "x", "--path", "/x", "--address", "http://127.0.0.1:1"}
	refused := startWrapped(t, nil, append(flags, "--", "sleep", "60")...)
	if code := refused.code(); code != 125 || !strings.Contains(refused.Log.String(), "gateway/config/announce does not allow clients without a token") {
		t.Errorf("exit %d", code)
	}
	granted := startWrapped(t, nil, append(append([]string{"--token-file", token}, flags...), "--", "sleep", "60")...)
	granted.Await(t, "the instance is announced", func() bool { return len(p.listed()) == 1 })
	// If a policy withdraws the instance, the process continues, because it may do other work.
	p.setPolicy(`{"default":"deny"}`)
	testutil.Eventually(t, "the instance is gone", func() bool { return len(p.listed()) == 0 })
	granted.Await(t, "agent announce logs the reason", func() bool {
		return strings.Contains(granted.Log.String(), "does not allow clients with token hash")
	})
	select {
	case <-granted.Exited:
		t.Error("the command has exited")
	default:
	}
}

// Invalid policies are rejected with the name of the field, and change nothing.
func TestBadAnnouncementPolicies(t *testing.T) {
	p := startAgent(t, t.TempDir())
	before := p.awaitStatus().Rev
	for value, want := range map[string]string{
		`{"default":"maybe"}`:                                        "default",
		`{"grants":[{"routes":["x"]}]}`:                              "grants[0].token",
		`{"grants":[{"token":"secret"}]}`:                            "grants[0].token",
		`{"default":"deny","linger":"0s"}`:                           "linger",
		`{"default":"deny","granted":[]}`:                            "granted",
		`{"grants":[{"token":"` + hashOf("x") + `","paths":["x"]}]}`: "grants[0].paths",
	} {
		code, _, said := p.cli("config", "set", "gateway/config/announce", value)
		if code != 3 || !strings.Contains(said, "gateway/config/announce") || !strings.Contains(said, want) {
			t.Errorf("%s: exit %d, %s; want 3 and %s", value, code, said, want)
		}
	}
	if rev := p.awaitStatus().Rev; rev != before {
		t.Errorf("revision %s, before %s", rev, before)
	}
}

// The policy of the file applies unless an operator has written one.
func TestAnnouncementPolicyOfAFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "agent.yaml")
	if err := os.WriteFile(file, []byte("config: {announce: {default: deny}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startAgent(t, dir, "--config", file)
	if s := p.announces("shop", "one", "/shop", ""); s.status != http.StatusForbidden {
		t.Errorf("the file's policy was not applied: %d", s.status)
	}
	p.setPolicy(`{"default":"allow"}`)
	one := p.announces("shop", "one", "/shop", "")
	if one.status != http.StatusOK {
		t.Errorf("the operator's policy did not replace the file's: %d", one.status)
	}
	if code, _, said := p.cli("config", "delete", "gateway/config/announce"); code != 0 {
		t.Fatalf("config delete: exit %d, %s", code, said)
	}
	one.await("withdrawn") // the file's policy applies again
}
