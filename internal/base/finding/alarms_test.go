package finding

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSentencesOfOlderNodes(t *testing.T) {
	for _, tt := range []struct {
		text, code string
		severity   Severity
	}{
		{"this node's disk is full: 1 MB; free some space", "disk_full", Warning},
		{"certificate a (a.pem) expired on 2020-01-01; replace the file", "certificate_expired", Critical},
		{"certificate a (a.pem) expires on 2020-01-01; replace the file", "certificate_expiring", Warning},
		{"certificate file a.pem: broken; the previous certificate stays in use", "certificate_file", Warning},
		{"certificates for 3 more hosts can't be obtained", "certificate_not_obtained", Warning},
		{"listener a is not open: in use", "listener_closed", Critical},
		{"provider main: its keys can't be fetched", "provider_failing", Warning},
		{"the node is not ready: the node is draining", "draining", Warning},
		{"gateway/routes/a: 100% certificate file x", "other", Warning},
		{"", "other", Warning},
	} {
		f := OrParsed(nil, []string{tt.text})[0]
		if f.Code != tt.code || f.Severity != tt.severity || f.Sentence() != tt.text || f.Remedy == "" {
			t.Errorf("%q: got %+v", tt.text, f)
		}
	}
}

func TestAlarmKeepsItsStartUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starts Starts
		for i, step := range []struct {
			subject string
			age     time.Duration
		}{{"a", 0}, {"a", time.Minute}, {"b", 0}, {"a", 0}} {
			var all Alarms
			all.Add(Other, "text %d", i).Subject = step.subject
			starts.Fill(all)
			if got := time.Since(all[0].Since); got != step.age {
				t.Errorf("step %d: the age is %s, want %s", i, got, step.age)
			}
			time.Sleep(time.Minute)
		}
	})
}
