package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
)

// testdata/decisions.txt is not generated, so that each change of who may do what is deliberate.
func TestDecisionsOfAllOperations(t *testing.T) {
	data, err := os.ReadFile("testdata/decisions.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
			want[fields[0]] = strings.Join(fields[1:], " ")
		}
	}
	for _, op := range allOperations() {
		if op.Role == "" || op.Scope == 0 {
			t.Errorf("%s lacks a role or a scope", op.Name)
		}
		if got := decisions(op); got != want[op.Name] {
			t.Errorf("got %s %s\nwant %q", op.Name, got, want[op.Name])
		}
		delete(want, op.Name)
	}
	if len(want) > 0 {
		t.Errorf("these operations no longer exist: %v", want)
	}
}

func TestOperationWithoutDecisionIsRefused(t *testing.T) {
	for _, op := range []operation.Operation{{Endpoint: operation.Endpoint{Role: apitoken.RoleRead}}, {Endpoint: operation.Endpoint{Scope: operation.NoKeys}}} {
		for _, token := range []*apitoken.Token{nil, {Role: apitoken.RoleAdmin}} {
			if new(API).authorize(&operation.Call{Token: token}, op) == nil {
				t.Errorf("role %q, scope %d: allowed with token %v", op.Role, op.Scope, token)
			}
		}
	}
}

// decisions lists the clients that may use an operation.
func decisions(op operation.Operation) string {
	var allowed []string
	if new(API).authenticate(&operation.Call{Listener: operation.Remote, R: httptest.NewRequest(op.Method, "/", nil)}, op) == nil {
		allowed = append(allowed, "anonymous")
	}
	for _, role := range []apitoken.Role{apitoken.RoleRead, apitoken.RoleWrite, apitoken.RoleAnnounce, apitoken.RoleAdmin} {
		allows := func(cutOff time.Duration, key, prefix string, prefixes ...string) bool {
			a := &API{Options: Options{CutOff: func() time.Duration { return cutOff }}}
			c := &operation.Call{Listener: operation.Remote, R: httptest.NewRequest(op.Method, "/", nil), Rest: key, Query: operation.Query{"prefix": prefix}}
			c.Token = &apitoken.Token{Name: "t", Hash: "h", Role: role, Prefixes: prefixes}
			return a.authorize(c, op) == nil
		}
		var also strings.Builder
		for i, holds := range []bool{allows(time.Hour, "", ""), allows(0, "a/k", "b/", "a/"), allows(0, "b/k", "a/", "a/"), allows(0, "b/k", "b/", "a/")} {
			if holds {
				also.WriteByte("ckpo"[i])
			}
		}
		team := &operation.Call{Token: &apitoken.Token{Role: role, Prefixes: []string{"a/"}, Hosts: []string{"a.test"}}, Rest: "b/k", Query: operation.Query{"prefix": "b/"}}
		if new(API).authorize(team, op) == nil && !allows(0, "b/k", "b/", "a/") {
			also.WriteByte('t')
		}
		if allows(0, "", "") || also.Len() > 0 {
			allowed = append(allowed, strings.TrimSuffix(fmt.Sprintf("%s+%s", role, &also), "+"))
		}
	}
	return strings.Join(allowed, " ")
}

// The lists are not generated, so that each change of what an edge may do is deliberate.
func TestChangesThatEdgesMayMake(t *testing.T) {
	var forwarded, onReadOnly, locally []string
	readOnly := &API{Options: Options{ReadOnly: true, BareNode: func() Node { return Node{} }}}
	for _, op := range allOperations() {
		r := httptest.NewRequest(op.Method, regexp.MustCompile(`\{.*?\}`).ReplaceAllString(op.Path, "a"), nil)
		local, noLocal := operation.ParseQuery("local=1", op.Params)
		allowed := func(q operation.Query) bool {
			return readOnly.checkReadOnly(&operation.Call{R: r, Query: q}, op) == nil
		}
		if op.Method == http.MethodGet {
			if !EdgeMayForward(r) || !allowed(nil) {
				t.Errorf("%s: an edge may not read", op.Name)
			}
			continue
		}
		if EdgeMayForward(r) {
			forwarded = append(forwarded, op.Name)
		}
		if r.URL.RawQuery = "local=1"; EdgeMayForward(r) {
			t.Errorf("%s: an edge may change another node's own state", op.Name)
		}
		if allowed(nil) {
			onReadOnly = append(onReadOnly, op.Name)
		} else if noLocal == nil && allowed(local) {
			locally = append(locally, op.Name)
		}
	}
	for want, got := range map[string][]string{
		"abortCanary beginClusterMaintenance beginMaintenance confirm deleteKey endClusterMaintenance endMaintenance patchKey promoteCanary putKey review transact validate":                                       forwarded,
		"announce beat checkProviders drainInstance drainLease drainNode joinMembers leave reload reportTrial resetInstanceWeight restart setInstanceWeight testWebhook undrainInstance undrainNode withdrawLease": onReadOnly,
		"beginClusterMaintenance beginMaintenance endClusterMaintenance endMaintenance":                                                                                                                            locally,
	} {
		if got := strings.Join(slices.Sorted(slices.Values(got)), " "); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
