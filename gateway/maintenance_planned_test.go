package gateway_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
)

// plannedIn returns a maintenance that begins after a time, and lasts a minute. more has further fields, each after a comma.
func plannedIn(after time.Duration, more string) string {
	from := time.Now().Add(after)
	return fmt.Sprintf(`{"enabled":true,"from":%s,"until":%s%s}`, spec.Encode(spec.Time{Time: from}), spec.Encode(spec.Time{Time: from.Add(time.Minute)}), more)
}

// Nothing runs in the background here: the requests themselves notice the start.
func TestPlannedMaintenanceCountsOnlyFromItsStart(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		putNow(f, "gateway/routes/hello", `{"path":"/hello","respond":{"status":200}}`)
		putNow(f, "gateway/maintenance/_gateway/planned", plannedIn(time.Hour, ""))
		for _, step := range []struct {
			after time.Duration
			want  string
		}{
			{time.Hour - time.Millisecond, "200  planned false false"},
			{time.Millisecond, "503 30 on true true"},
			{time.Minute, "200  ended false true"},
		} {
			<-time.After(step.after)
			table := f.Gateway.Table()
			_, hasMetric := f.Metric(`grapevine_maintenance_turned_away_total{cluster="",scope="planned"}`)
			got := fmt.Sprintln(statusOf(f, "/hello"), table.Maintenance()[0].State, table.Routes()[0].Maintenance, hasMetric)
			if got != step.want+"\n" {
				t.Errorf("got %q, want %q", got, step.want)
			}
		}
	})
}

func TestStricterOfTwoMaintenancesApplies(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		putNow(f, "gateway/routes/hello", `{"path":"/hello","backends":["http://127.0.0.1:1"]}`)
		putNow(f, "gateway/maintenance/hello", `{"enabled":true,"hold":"5s"}`)
		putNow(f, "gateway/maintenance/hello/planned", plannedIn(time.Minute, `,"retryAfter":"7s"`))
		for _, want := range []string{"503 30 5s", "503 7 0s", "503 30 5s"} {
			sent := time.Now()
			if got := fmt.Sprint(statusOf(f, "/hello"), " ", time.Since(sent)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			f.Metric("") // two windows must not have the same series
			<-time.After(time.Minute)
		}
	})
}

func TestGraceOfAPlannedMaintenanceCountsFromItsStart(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		ctx, cancel := context.WithCancel(t.Context())
		go f.Gateway.Run(ctx)
		planned, moments := time.Now(), []time.Duration{}
		stop := endOverdue(t, f.Gateway, func() { moments = append(moments, time.Since(planned)) })
		putNow(f, "gateway/maintenance/booking/planned", plannedIn(2*time.Minute, `,"grace":"58s"`))
		<-time.After(5 * time.Minute)
		stop()
		cancel()
		synctest.Wait()
		if want := []time.Duration{178 * time.Second, 179 * time.Second}; !slices.Equal(moments, want) {
			t.Errorf("ended requests at %s, want %s", moments, want)
		}
	})
}

func TestOnlyAClusterThatClosesNowIsNoBypass(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		for _, id := range []string{"api", "web"} {
			putNow(f, "gateway/routes/"+id, gatewaytest.Route("/"+id, "http://127.0.0.1:1"))
		}
		putNow(f, "gateway/maintenance/web/planned", plannedIn(time.Hour, ""))
		if alone, both := f.Gateway.Table().Bypasses("api", "all", false), f.Gateway.Table().Bypasses("api", "all", false, "web"); len(alone) != 1 || len(both) != 0 {
			t.Errorf("got the bypasses %v, and %v together with web", alone, both)
		}
	})
}
