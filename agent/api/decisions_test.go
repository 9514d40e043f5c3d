package api

import (
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"grapevine/agent/access"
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
		if op.role == "" || op.scope == 0 {
			t.Errorf("%s lacks a role or a scope", op.name)
		}
		if got := decisions(op); got != want[op.name] {
			t.Errorf("got %s %s\nwant %q", op.name, got, want[op.name])
		}
		delete(want, op.name)
	}
	if len(want) > 0 {
		t.Errorf("these operations no longer exist: %v", want)
	}
}

func TestOperationWithoutDecisionIsRefused(t *testing.T) {
	for _, op := range []operation{{role: access.RoleRead}, {scope: noKeys}} {
		for _, token := range []*access.Token{nil, {Role: access.RoleAdmin}} {
			if new(API).authorize(&call{token: token}, op) == nil {
				t.Errorf("role %q, scope %d: allowed with token %v", op.role, op.scope, token)
			}
		}
	}
}

// decisions lists the clients that may use an operation.
func decisions(op operation) string {
	var allowed []string
	if new(API).authenticate(&call{listener: Remote, r: httptest.NewRequest(op.method, "/", nil)}, op) == nil {
		allowed = append(allowed, "anonymous")
	}
	for _, role := range []access.Role{access.RoleRead, access.RoleWrite, access.RoleAnnounce, access.RoleAdmin} {
		allows := func(cutOff time.Duration, key, prefix string, prefixes ...string) bool {
			a := &API{Options: Options{CutOff: func() time.Duration { return cutOff }}}
			c := &call{r: httptest.NewRequest(op.method, "/", nil), rest: key, query: query{"prefix": prefix}}
			c.token = &access.Token{Name: "t", Hash: "h", Role: role, Prefixes: prefixes}
			return a.authorize(c, op) == nil
		}
		var also strings.Builder
		for i, holds := range []bool{allows(time.Hour, "", ""), allows(0, "a/k", "b/", "a/"), allows(0, "b/k", "a/", "a/"), allows(0, "b/k", "b/", "a/")} {
			if holds {
				also.WriteByte("ckpo"[i])
			}
		}
		if allows(0, "", "") || also.Len() > 0 {
			allowed = append(allowed, strings.TrimSuffix(fmt.Sprintf("%s+%s", role, &also), "+"))
		}
	}
	return strings.Join(allowed, " ")
}
