package finding

import (
	"regexp"
	"strings"
)

// older has a group for each code that a sentence of an older node reveals. Their wording can't change any more.
var older = regexp.MustCompile(`^(?:(?P<disk_full>this node's disk is full)|(?P<certificate_file>certificate file )|` +
	`(?P<certificate_not_obtained>certificates? for )|(?P<certificate_expired>certificate .*\) expired on )|` +
	`(?P<certificate_expiring>certificate )|(?P<listener_closed>listener )|(?P<quota_full>quotas have reached)|` +
	`provider (?P<provider_failing>[^:]+):|the node is not ready: (?:(?P<waiting_for_destinations>required without)|` +
	`(?P<waiting_for_nodes>.*new nodes)|(?P<waiting_for_controller>the Kubernetes controller)|(?P<draining>.*draining$)))`)

// Parse appends the alarms of a node that sends only sentences. Those of an unknown form get the kind otherwise.
func (a *Alarms) Parse(otherwise Kind, sentences ...string) {
	for _, text := range sentences {
		kind, found := otherwise, ""
		for i, part := range older.FindStringSubmatch(text) {
			if part != "" {
				kind, found = AlarmKind(older.SubexpNames()[i]), part
			}
		}
		f := a.Add(kind, "%s", text)
		f.Remedy = kind.quietRemedy()
		if at := strings.LastIndex(text, "; "); at >= 0 && kind.QuietRemedy == "" {
			f.Text, f.Remedy = text[:at], text[at+2:]
		}
		if kind == ProviderFailing {
			f.Subject = found
		}
	}
}

// OrParsed returns the alarms of a report that may have only sentences.
func OrParsed(alarms Alarms, sentences []string) Alarms {
	if alarms == nil {
		alarms.Parse(Other, sentences...)
	}
	return alarms
}
