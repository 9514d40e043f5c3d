package joinstore

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestCheck(t *testing.T) {
	for place, valid := range map[Location]bool{"file:a": true, "kubernetes:a-b.c": true, "": false, "/a": false, "file:": false, "kubernetes:../a": false, "kubernetes:": false} {
		if err := place.Check(); (err == nil) != valid {
			t.Errorf("%q: got %v", place, err)
		}
	}
}

func TestFirstSecretWins(t *testing.T) {
	dir := t.TempDir()
	place, winner := Location("file:"+filepath.Join(dir, "secret")), ""
	got, err := place.update(t.Context(), "secret", func(present string) (_ string, err error) {
		if present != "" {
			return present, nil
		}
		winner, err = Secret(t.Context(), place) // another node, between the read and the write
		return "late", err
	})
	if again, _ := Secret(t.Context(), place); err != nil || got != winner || again != winner {
		t.Errorf("got %q, %v and then %q, want %q", got, err, again, winner)
	}
	files, _ := os.ReadDir(dir)
	if info, _ := files[0].Info(); len(files) != 1 || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v with mode %v, want one private file", files, info.Mode())
	}
}

func TestUnusableSecretIsNotReplaced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	for text, want := range map[string]string{"short": "has 5 characters", "\n": "is empty", strings.Repeat("s", 2<<20): "larger than the limit"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Secret(t.Context(), Location("file:"+file))
		testutil.ErrorContains(t, err, want)
	}
}

// cluster has tokens in memory. The tests in packaging use real nodes.
type cluster struct {
	mu     sync.Mutex // guards tokens
	tokens []membership.Token
}

func (c *cluster) Read(context.Context) error { return nil }

func (c *cluster) CreateToken(_ context.Context, wish membership.TokenWish) (string, membership.Token, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	token := nodeauth.Token{Role: nodeauth.Role(wish.Role), Expires: time.Now().Add(wish.TTL), Seeds: []string{"127.0.0.1:1"}}
	rand.Read(token.Secret[:])
	c.tokens = append(c.tokens, membership.Token{ID: token.ID(), Role: wish.Role, ReadOnly: wish.ReadOnly, Created: time.Now(), Expires: token.Expires})
	return token.Encode(), membership.Token{}, nil
}

func (c *cluster) Tokens(context.Context) ([]membership.Token, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.tokens), nil
}

func (c *cluster) RevokeToken(_ context.Context, id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tokens = slices.DeleteFunc(c.tokens, func(t membership.Token) bool { return t.ID == id })
	return nil
}

func keep(t *testing.T, c *cluster, file string) *EdgeToken {
	e := &EdgeToken{Location: Location("file:" + file), Cluster: c, Logger: slog.New(slog.DiscardHandler)}
	go e.Run(t.Context())
	return e
}

// tokenAfter lets time pass, and returns the token in a file.
func tokenAfter(t *testing.T, d time.Duration, file string) nodeauth.Token {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	text, _ := os.ReadFile(file)
	token, err := nodeauth.ParseToken(string(text))
	if left := time.Until(token.Expires); err != nil || token.Role != nodeauth.Edge || left < 15*time.Hour || left > 24*time.Hour {
		t.Fatalf("got a token for %q that is valid for %v, %v", token.Role, left, err)
	}
	return token
}

func TestEdgeTokenIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file := &cluster{}, filepath.Join(t.TempDir(), "token")
		foreign, _, _ := c.CreateToken(t.Context(), membership.TokenWish{Role: "voter", TTL: 24 * time.Hour})
		if err := os.WriteFile(file, []byte(foreign), 0o600); err != nil {
			t.Fatal(err)
		}
		keep(t, c, file)
		keep(t, c, file)
		first := tokenAfter(t, time.Minute, file)
		if tokenAfter(t, 7*time.Hour, file).ID() != first.ID() {
			t.Error("a fresh token was replaced")
		}
		c.RevokeToken(t.Context(), first.ID())
		if tokenAfter(t, time.Minute, file).ID() == first.ID() {
			t.Error("a revoked token was kept")
		}
		for range 6 {
			tokenAfter(t, 7*time.Hour, file)
		}
		if left, _ := c.Tokens(t.Context()); len(left) != 4 || left[0].Role != "voter" {
			t.Errorf("got %v, want the operator's expired token and three valid ones", left)
		}
	})
}

func TestUnwritablePlaceRaisesAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file := &cluster{}, filepath.Join(t.TempDir(), "missing", "token")
		e := keep(t, c, file)
		time.Sleep(alarmAfter - time.Second)
		if e.Alarms().Sentences("") != nil {
			t.Errorf("early alarm: %q", e.Alarms().Sentences(""))
		}
		time.Sleep(time.Hour)
		testutil.Contains(t, strings.Join(e.Alarms().Sentences(""), ""), file, "the directory must exist")
		if err := os.Mkdir(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		tokenAfter(t, time.Minute, file)
		if created, _ := c.Tokens(t.Context()); len(created) != 1 || e.Alarms().Sentences("") != nil {
			t.Errorf("got %d tokens and the alarms %q, want one and none", len(created), e.Alarms().Sentences(""))
		}
	})
}

func TestEdgeTokenBecomesReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, file := &cluster{}, filepath.Join(t.TempDir(), "token")
		writing, _, _ := c.CreateToken(t.Context(), membership.TokenWish{Role: "edge", TTL: nodeauth.TokenLife})
		if err := os.WriteFile(file, []byte(writing), 0o600); err != nil {
			t.Fatal(err)
		}
		e := &EdgeToken{Location: Location("file:" + file), Cluster: c, Logger: slog.New(slog.DiscardHandler), ReadOnly: true}
		go e.Run(t.Context())
		kept := tokenAfter(t, time.Minute, file).ID()
		if all, _ := c.Tokens(t.Context()); !slices.ContainsFunc(all, func(t membership.Token) bool { return t.ID == kept && t.ReadOnly }) {
			t.Errorf("got %s of %+v", kept, all)
		}
	})
}
