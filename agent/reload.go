package agent

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/api"
	"grapevine/agent/service"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/notify"
)

// Outcomes of a reload in the metrics.
const (
	reloadDone    = "done"
	reloadRefused = "refused"
)

// Reload reads the static files again. Routes, clusters and sections are applied together. If there is an error,
// or a change that needs a restart, nothing is applied. The outcome is also in the log and the status.
func (a *Agent) Reload() error {
	a.reloading.Lock()
	defer a.reloading.Unlock()
	if a.handedOver.Load() {
		return errors.New("the node is restarting, and its new process reads the files")
	}
	defer a.tellReloading()()
	opened, err := a.reloadFiles()
	outcome := &api.Reload{At: time.Now()}
	if err != nil {
		outcome.Error = err.Error()
		a.metrics.reloads.WithLabelValues(reloadRefused).Inc()
		a.logger.Error("reload rejected; the previous configuration stays in use", "err", err)
	} else {
		names, _ := a.config.fileNames() // reloadFiles has just read these files without an error
		outcome.Files, outcome.Notice = len(names), a.logOpened(opened)
		a.metrics.reloads.WithLabelValues(reloadDone).Inc()
		a.logger.Info("reload done")
	}
	a.reload.Store(outcome)
	notify.Wake(a.reloaded)
	return err
}

// reloadMetric is a gauge, so that an alert lasts until a reload succeeds.
func (a *Agent) reloadMetric() prometheus.Collector {
	return service.Gauge("grapevine_reload_rejected",
		"1 if the last reload of the static files was rejected, else 0.",
		func() float64 {
			last := a.reload.Load()
			return one(last != nil && last.Error != "")
		})
}

// reloadFiles reads and applies the static files. It returns the notices from the review of the change.
func (a *Agent) reloadFiles() (opened spec.Faults, err error) {
	file, now, err := a.config.readFiles()
	if err != nil {
		return nil, err
	}
	if err := file.Emptied(a.file); err != nil {
		return nil, err
	}
	if err := a.settings.fixed(now, file); err != nil {
		return nil, err
	}
	useCertificates, err := a.prepareCertificates(file, now)
	if err != nil {
		return nil, err
	}
	if a.gateway != nil {
		release, err := a.reserveNamed(file, now.named)
		defer release()
		if err != nil {
			return nil, err
		}
		a.ownFiles.Add(a.config.ownPaths(file)...) // before a new route can serve them
		before, reached := a.gateway.Table(), a.api.ReachedListeners()
		if err := a.gateway.SetStatic(file); err != nil {
			return nil, err
		}
		opened = slices.DeleteFunc(a.api.ReachedListeners(), func(f spec.Fault) bool { return slices.Contains(reached, f) })
		change := a.gateway.Table().ChangeSince(before)
		change.ClientOf = a.leases.ClientOf
		change.EarlierCertificates = change.Certificates.With(certs.Keys, nil) // a copy, with the files that are replaced next
		useCertificates()
		opened = append(analysis.Of(analysis.ListenerReached, opened...), analysis.Review(change)...).Notices()
	}
	a.policy.setStatic(file)
	a.file = file
	a.logNotices(file)
	a.saveLastGood(file)
	a.lastGood.Store(nil)
	return opened, nil
}

// logOpened logs notices, and returns them as lines.
func (a *Agent) logOpened(notices spec.Faults) string {
	var lines []string
	for _, notice := range notices {
		lines = append(lines, notice.Error())
		a.logger.Warn("notice on the configuration", "notice", notice.Error())
	}
	return strings.Join(lines, "\n")
}

// fixed returns an error that lists each setting which differs between s and now, and can only change with a restart.
func (s settings) fixed(now settings, file *spec.File) error {
	var changes spec.Faults
	for _, c := range []struct{ key, field, before, now string }{
		{"node", "name", s.node, now.node},
		{"node", "region", s.region, now.region},
		{"node", "neighborRegions", strings.Join(s.neighbors, ","), strings.Join(now.neighbors, ",")},
		{"node", "grace", s.grace.String(), now.grace.String()},
		{"node", "listenerRanges", fmt.Sprint(s.named.ranges), fmt.Sprint(now.named.ranges)},
		{"node", "maxMetricIds", strconv.Itoa(s.maxMetricIDs), strconv.Itoa(now.maxMetricIDs)},
		{"node", "cacheSize", spec.Size(s.cacheSize).String(), spec.Size(now.cacheSize).String()},
		{"listeners", "http", s.http.value, now.http.value},
		{"listeners", "https", s.https.value, now.https.value},
		{"listeners", "http3", s.http3.value, now.http3.value},
		{"listeners", "admin", s.admin.value, now.admin.value},
		{"listeners", "adminClientCA", s.clientCA.value, now.clientCA.value},
		{"listeners", "metrics", s.metrics.value, now.metrics.value},
		{"listeners", "socket", s.socket.value, now.socket.value},
	} {
		if c.before != c.now {
			changes = append(changes, file.Locate(spec.Fault{
				Key: c.key, Field: c.field, Value: c.now,
				Problem: fmt.Sprintf("was %q; a change needs a restart", c.before),
			}))
		}
	}
	if changes == nil {
		return nil
	}
	return changes
}
