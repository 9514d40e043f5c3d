package finding

import (
	"cmp"
	"fmt"
	"strings"
)

// Alarms are the problems of a node that need an operator.
type Alarms []Finding

// quietRemedy returns the remedy that the sentence of an alarm leaves out.
func (k Kind) quietRemedy() string {
	return cmp.Or(k.QuietRemedy, "run agent reachability, and read the log of the agent")
}

// Add appends an alarm with the severity and the remedy of its kind. The caller may change the result until the next Add.
func (a *Alarms) Add(k Kind, format string, args ...any) *Finding {
	*a = append(*a, Finding{Code: k.Code, Severity: k.Severity, Text: fmt.Sprintf(format, args...), Remedy: cmp.Or(k.Remedy, k.quietRemedy())})
	return &(*a)[len(*a)-1]
}

// Sentence returns an alarm as the API's lists of strings have it, which is without a quiet remedy.
func (f Finding) Sentence() string {
	if f.Remedy == AlarmKind(f.Code).quietRemedy() {
		return f.Text
	}
	return f.Text + "; " + f.Remedy
}

// Sentences returns the sentences of the alarms whose code begins with prefix.
func (a Alarms) Sentences(prefix string) (list []string) {
	for _, f := range a {
		if strings.HasPrefix(f.Code, prefix) {
			list = append(list, f.Sentence())
		}
	}
	return list
}
