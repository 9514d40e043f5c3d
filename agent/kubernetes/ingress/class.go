package ingress

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/internal/base/escape"
)

// Annotations of an IngressClass, which only the cluster's administrator can write.
const (
	// Allow lists the protections that are off for all Ingresses of the class, with commas.
	Allow = kuberoutes.Allow
	// DefaultCertificate names a Secret, as NAMESPACE/NAME, for the hosts that have no certificate.
	DefaultCertificate = "grapevine.example/default-certificate"
	// Defaults names the controller whose defaults the Ingresses get. It permits nothing.
	Defaults = "grapevine.example/defaults"
)

// The words of Allow.
const (
	externalName  = kuberoutes.ExternalName
	foreignAuth   = kuberoutes.ForeignAuth
	unverifiedTLS = kuberoutes.UnverifiedTLS
)

var relaxations = map[string]string{
	externalName:  "lets all namespaces reach any host through Services of type ExternalName and auth-url",
	foreignAuth:   "lets auth-url name the Services of all namespaces",
	unverifiedTLS: "lets Ingresses use HTTPS to backends without checking their certificates",
}

func (c *Class) allows(word string) bool {
	return slices.Contains(kuberoutes.Words(c.Metadata.Annotations[Allow]), word)
}

const ingressNginx = "ingress-nginx" // the value of Defaults

func (c *Class) defaults() proxydefaults.Defaults {
	if c.Metadata.Annotations[Defaults] == ingressNginx {
		return proxydefaults.IngressNginx
	}
	return proxydefaults.Defaults{}
}

// differs records that a path would behave differently with the defaults of ingress-nginx, if the Ingress is meant for that
// controller.
func (i *item) differs(text string) {
	isForNginx := i.ClassName() == "" || strings.Contains(i.ClassName(), "nginx")
	for name := range i.Metadata.Annotations {
		isForNginx = isForNginx || strings.HasPrefix(name, prefix)
	}
	if isForNginx && i.class.defaults() != proxydefaults.IngressNginx && !slices.Contains(i.differences, text) {
		i.differences = append(i.differences, text)
		i.t.out.Differences = append(i.t.out.Differences, kuberoutes.Event{Kind: Ingresses, Object: i.Ingress, Message: text})
	}
}

// DefaultsAdvice says how to remove the differences in the output of a translation.
const DefaultsAdvice = "for the defaults of ingress-nginx, give the IngressClass the annotation " + Defaults + ": " + ingressNginx

// needs returns the end of a message about something that an administrator can allow.
func needs(word string) string {
	return fmt.Sprintf("the annotation %s: %s of the IngressClass allows it", Allow, word)
}

// readClasses applies the annotations of our classes. The oldest usable default certificate counts.
func (t *translation) readClasses() {
	for _, c := range kuberoutes.ByAge[*Class](t.Objects, Classes) {
		if c.Spec.Controller != t.Controller() || t.Misbound(c) != "" {
			continue
		}
		ref := kuberoutes.RefOf(Classes, c)
		warn := func(format string, args ...any) {
			t.out.Warn(Classes, c, reasonIgnored, escape.Line(fmt.Sprintf(format, args...)))
		}
		for _, word := range list[string](c.Metadata.Annotations[Allow]) {
			if text := relaxations[word]; text != "" {
				t.out.Relaxations = append(t.out.Relaxations, ref.String()+" "+text)
			} else if !strings.Contains(word, ":") { // the chart gives both classes the list, with providers and policies
				warn("%s: %.60q is not one of %s, %s and %s", Allow, word, externalName, foreignAuth, unverifiedTLS)
			}
		}
		if value := c.Metadata.Annotations[Defaults]; value != "" && value != ingressNginx {
			warn("%s: %.60q is not %s", Defaults, value, ingressNginx)
		}
		reference := c.Metadata.Annotations[DefaultCertificate]
		if reference == "" || t.hasDefaultCertificate {
			continue
		}
		namespace, name, _ := strings.Cut(reference, "/")
		key, err := t.certificate(ref, kuberoutes.Name{Namespace: namespace, Name: name}, nil)
		if errors.Is(err, errNoSecret) {
			err = errors.New("there is no Secret with this NAMESPACE/NAME")
		}
		if err != nil {
			warn("%s: Secret %.260q is not used: %v", DefaultCertificate, reference, err)
			continue
		}
		t.emit(key)
		t.hasDefaultCertificate = true
	}
}
