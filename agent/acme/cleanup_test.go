package acme

import (
	"errors"
	"testing"
	"time"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestWhatIsDeleted(t *testing.T) {
	inTerm(t, "expired", func(t *testing.T, f *fixture) {
		for name, extra := range map[string]time.Duration{"kept": 0, "old": time.Second} {
			f.putPause(name, -day-extra)
			f.l.commit(putJSON(kv.Key(budgetsPrefix+"/ca/"+name), usage{Used: 1, At: in(-week - extra)}))
			f.issue(name, -week, -day-extra)
		}
		f.l.commit(kv.Put(pausesPrefix+"/ca/damaged", []byte(`{"until":"2001-01-01T00:00:00Z","reason":1}`)))
		f.l.commit(kv.Put(budgetsPrefix+"/ca/damaged", []byte(`{"at":"2001-01-01T00:00:00Z","used":""}`)))
		f.putFiles(certificateKey(f.authority, "torn"), map[kv.Key][]byte{".crt": []byte("?")})
		f.l.buyWildcard()
		for _, name := range []string{"renewed", shop} {
			f.add(name, spec.OriginTenant)
			f.issue(name, -week, -2*day)
		}
		f.remove(f.expired(f.latest.Load()))
		same(t, "pauses", f.names(pausesPrefix), "kept")
		same(t, "budgets", f.names(budgetsPrefix), "kept")
		same(t, "files", f.names(certificatesPrefix), "kept.crt kept.key renewed.crt renewed.key torn.crt")
	})
	inTerm(t, "records", func(t *testing.T, f *fixture) {
		f.l.buyWildcard()
		f.add(shop, spec.OriginTenant)
		f.add("wanted", spec.OriginTenant)
		f.putRecord(shop, record{Retry: time.Hour, Next: in(time.Hour)})
		f.putRecord("wanted", record{})
		f.putRecord("pausing", record{Retry: time.Hour, Next: in(1)})
		f.putRecord("paused", record{Retry: time.Hour, Next: in(0)})
		f.putRecord("operators", record{Next: in(time.Hour)})
		f.putRecord("waiting", record{State: HostWaiting})
		f.remove(f.oldRecords(f.latest.Load()))
		same(t, "problems", f.names(problemsPrefix), "pausing wanted")
		same(t, "progress", f.names(progressPrefix), "")
	})
}

func TestOnlyTimesBeyondTheSkewAreMoved(t *testing.T) {
	inTerm(t, "each kind", func(t *testing.T, f *fixture) {
		const ahead = time.Hour + time.Second
		damaged := `{"at":"2001-01-01T00:00:00Z","until":"2001-01-02T00:00:00Z","used":"","reason":1,"host":1}`
		for key, test := range map[kv.Key]struct{ before, after any }{
			budgetsPrefix + "/skew":   {usage{2, in(time.Hour)}, usage{2, in(time.Hour)}},
			budgetsPrefix + "/ahead":  {usage{2, in(ahead)}, usage{2, in(0)}},
			pausesPrefix + "/long":    {pause{At: in(0), Until: in(day)}, pause{At: in(0), Until: in(day)}},
			pausesPrefix + "/ahead":   {pause{At: in(ahead), Until: in(ahead + day), Reason: "r"}, pause{At: in(0), Until: in(day), Reason: "r"}},
			problemsPrefix + "/skew":  {record{Problem: Problem{At: in(time.Hour)}}, record{Problem: Problem{At: in(time.Hour)}}},
			progressPrefix + "/ahead": {record{Problem: Problem{At: in(ahead)}}, record{Problem: Problem{At: in(0)}}},
			problemsPrefix + "/ahead": {record{Problem: Problem{At: in(day)}, Next: in(30 * day)}, record{Problem: Problem{At: in(0)}, Next: in(week)}},
		} {
			f.l.commit(putJSON(key, test.before), kv.Put(key+"-damaged", []byte(damaged)))
			f.redate()
			entry, _ := f.view().Get(key)
			same(t, string(key), string(entry.Value), string(putJSON(key, test.after).Value))
			entry, _ = f.view().Get(key + "-damaged")
			same(t, string(entry.Key), string(entry.Value), damaged)
		}
		same(t, "warnings", f.logs.Count("WARN"), 0)
	})
}

func TestLeaderCleansUp(t *testing.T) {
	inTerm(t, "in each interval", func(t *testing.T, f *fixture) {
		f.l.commit(kv.Put(challengeKey("other", shop), []byte("{}")))
		f.putPause("old", -2*day)
		f.startManager()
		same(t, "at the start", f.names(serversPrefix)+f.names(pausesPrefix), "")
		f.putPause("old", -2*day)
		f.putRecord("gone", record{})
		f.l.commit(putJSON(budgetsPrefix+"/ahead", usage{1, in(day)}), putJSON(filesKey, []int{1}))
		pass(10*time.Minute - 6*time.Second)
		same(t, "before the interval", f.names(pausesPrefix)+" "+f.names(problemsPrefix), "old gone")
		same(t, "checksums before it", readChecksums(f.view()), []uint32{1})
		pass(time.Second)
		same(t, "after the interval", f.names(pausesPrefix)+f.names(problemsPrefix), "")
		same(t, "checksums after it", readChecksums(f.view()), nil)
		same(t, "corrections", f.writes.Count("correction of times"), 1)
	})
	inTerm(t, "after a change of the hosts", func(t *testing.T, f *fixture) {
		f.startManager()
		f.putRecord("gone", record{})
		c := f.a.config()
		c.FromFiles = map[string]string{"a": "x", "b": "x"}
		c.InUse = map[string]bool{}
		c.Listeners = map[string][]spec.ListenerName{}
		f.l.configure(c)
		same(t, "records", f.names(problemsPrefix), "")
		same(t, "checksums", readChecksums(f.view()), []uint32{checksum("x")})
		same(t, "terms", f.writes.Count("end of interrupted orders"), 1)
		f.putRecord("gone", record{})
		pass(time.Minute)
		same(t, "records without a change", f.names(problemsPrefix), "gone")
	})
}

func TestErrorInTheConfiguration(t *testing.T) {
	for name, configured := range map[string]bool{"with settings": true, "without": false} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			if !configured {
				f.l.config.Store(nil)
			}
			f.startManager()
			for i, text := range []string{"first", "second"} {
				f.configErr.Store(new(errors.New(text)))
				pass(5 * time.Second)
				same(t, "problems", f.Problems(), []Problem{{Error: text}})
				same(t, "log lines", f.logs.Count("certificates can't be obtained"), i+1)
			}
			f.putPause("old", -2*day)
			pass(11 * time.Minute)
			same(t, "nothing is deleted", f.names(pausesPrefix), "old")
		})
	}
}

func TestWritesWithoutAQuorum(t *testing.T) {
	inTerm(t, "give up", func(t *testing.T, f *fixture) {
		f.l.commit(putJSON(budgetsPrefix+"/ahead", usage{1, in(day)}))
		f.l.noQuorum.Store(true)
		_, err := f.write(canceled(), "thing")
		wantError(t, err, "can't store the thing: no quorum")
		same(t, "attempts after the end", f.writes.Count("thing"), 1)
		same(t, "patience", timed(func() { f.remove(make([]kv.Op, 1001)) }), 10*time.Minute+poll)
		wantError(t, f.begin(), "no quorum")
		f.redate()
		f.publishFiles(&Config{FromFiles: map[string]string{shop: shop}})
		for _, text := range []string{"can't clean up", "can't correct the stored times", "can't record which hosts"} {
			same(t, text, f.logs.Count(text), 1)
		}
		f.lead(canceled(), t.Context(), f.config)
		same(t, "terms that have begun", f.logs.Count("obtaining and renewing"), 0)
	})
	inTerm(t, "the last moment", func(t *testing.T, _ *fixture) {
		ctx, cancel := outlast(canceled())
		defer cancel()
		same(t, "delay", timed(func() { <-ctx.Done() }), 3*time.Second)
		ctx, cancel = outlast(t.Context())
		cancel()
		wantError(t, ctx.Err(), "canceled")
	})
}

func TestHostsThatTheLeaderLacks(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		c := &Config{FromFiles: map[string]string{shop: "mine", "both.test": "both"}}
		lacks := func(name string) bool { return f.leaderLacks(f.view(), c)(name) }
		same(t, "on the leader", lacks(shop), false)
		f.follows.Store(true)
		leaders := &Config{FromFiles: map[string]string{"both.test": "both"}}
		for _, name := range numbered("h%d", maxChecksums-2) {
			leaders.FromFiles[name] = name
		}
		f.publishFiles(leaders)
		f.publishFiles(leaders)
		same(t, "writes", f.writes.Count("acme:"), 1)
		same(t, "on a follower", []bool{lacks(shop), lacks("both.test"), lacks("stored.test")}, []bool{true, false, false})
		leaders.FromFiles["x"], leaders.FromFiles["y"] = "x", "y"
		f.publishFiles(leaders)
		same(t, "checksums", len(readChecksums(f.view())), maxChecksums)
		same(t, "with an incomplete list", lacks(shop), false)
	})
}
