package analysis

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// maxUnfollowed limits the alarms of Unfollowed.
const maxUnfollowed = 20

// Unfollowed returns alarms for the routes that miss their service: restricting settings for a service that is unknown or has stopped, and stored
// copies that lack a host or path that the service announces.
func Unfollowed(p *plan.Plan) (alarms finding.Alarms) {
	for key, v := range p.Results.Under(plan.RoutePrefix) {
		if v.Waits() && v.Settings.Restricted && !p.KnowsService(plan.IDOf(key)) {
			alarms.Add(finding.SettingsWaiting, "the settings in %s restrict access, but no service %s is known", key, plan.IDOf(key)).Subject = key
		} else if v.Settings != nil && p.Results.Get(plan.InstancePrefix+plan.IDOf(key)).GetService().IsKeptBySettings() {
			alarms.Add(finding.SettingsWaiting, "service %s has stopped, and the settings in %s keep its hosts and path closed", plan.IDOf(key), key).Subject = key
		} else if hidden := hiddenByCopy(v); hidden != nil {
			alarms.Add(finding.CopyOutdated, "service %s announces %s, which %s lacks", plan.IDOf(key), strings.Join(hidden, " and "), key).Subject = key
		}
		if len(alarms) == maxUnfollowed {
			break
		}
	}
	return alarms
}

// hiddenByCopy describes the hosts and the path that a service announces, and that the stored copy of its route doesn't match.
func hiddenByCopy(v *plan.Result) (hidden []string) {
	r := v.Route
	if v.Hidden == nil || r == nil || r.Layer != plan.LayerOperator || !(r.Spec.InheritAccess || string(r.Spec.Cluster) == r.ID) {
		return nil
	}
	announced := announcedRoute(v)
	if announced == nil {
		return nil
	}
	own := spec.Grant{Hosts: r.Spec.Hosts}
	if hosts := slices.DeleteFunc(slices.Clone(announced.Hosts), func(h spec.Host) bool { return own.CoversHosts(h) }); len(own.Hosts) > 0 && len(hosts) > 0 {
		hidden = append(hidden, fmt.Sprint("hosts=", hosts))
	}
	if r.Spec.Path != "" && !r.Spec.Path.Template().Covers(announced.Path.Template()) {
		hidden = append(hidden, "path="+string(announced.Path))
	}
	return hidden
}
