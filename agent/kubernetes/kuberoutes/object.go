// Package kuberoutes has what the translations of Kubernetes resources share: their input, their output, and the kinds of
// the core API. A translation is a pure function. The packages gatewayapi and ingress have one each, and package translate
// combines them.
package kuberoutes

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Kind describes a type of resource.
type Kind struct {
	Name       string // such as HTTPRoute
	APIVersion string // such as gateway.networking.k8s.io/v1
	Resource   string // such as httproutes
	Global     bool   // its objects have no namespace
	// Older are the earlier versions of a custom resource, such as v1beta1, that New can decode too. The newest comes first.
	Older []string
	// New returns an empty object, into which JSON can be decoded.
	New func() Object
}

// Object is a pointer to a struct that embeds Head. It is not changed after it has been decoded.
type Object interface{ Meta() *Metadata }

// Head is the beginning of every object.
type Head struct {
	Metadata Metadata `json:"metadata"`
}

// Meta implements Object.
func (h *Head) Meta() *Metadata { return &h.Metadata }

// Metadata has the fields of ObjectMeta that are used.
type Metadata struct {
	Name              string            `json:"name"`
	Namespace         string            `json:"namespace,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	Generation        int64             `json:"generation,omitempty"`
	CreationTimestamp time.Time         `json:"creationTimestamp,omitzero"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

// Name identifies an object within its kind.
type Name struct{ Namespace, Name string }

func NameOf(o Object) Name { return Name{o.Meta().Namespace, o.Meta().Name} }

// Ref identifies an object.
type Ref struct{ Kind, Namespace, Name string }

// RefOf returns the reference to an object of a kind.
func RefOf(kind *Kind, o Object) Ref { return Ref{kind.Name, o.Meta().Namespace, o.Meta().Name} }

// String returns a text such as "HTTPRoute shop/orders", which is the field managedBy of the object's keys.
func (r Ref) String() string {
	if r.Namespace == "" {
		return r.Kind + " " + r.Name
	}
	return r.Kind + " " + r.Namespace + "/" + r.Name
}

// Objects are the objects of each kind. A kind that the API server doesn't have is absent.
type Objects map[*Kind]map[Name]Object

// Put adds or replaces an object.
func (all Objects) Put(kind *Kind, o Object) {
	if all[kind] == nil {
		all[kind] = map[Name]Object{}
	}
	all[kind][NameOf(o)] = o
}

// Get returns an object, or nil. T is the type that kind.New returns.
func Get[T Object](all Objects, kind *Kind, namespace, name string) T {
	o, _ := all[kind][Name{namespace, name}].(T)
	return o
}

// ByAge returns the objects of a kind in the order that resolves conflicts: the oldest first, and then by name.
func ByAge[T Object](all Objects, kind *Kind) []T {
	list := make([]T, 0, len(all[kind]))
	for o := range maps.Values(all[kind]) {
		list = append(list, o.(T))
	}
	slices.SortFunc(list, func(x, y T) int {
		a, b := x.Meta(), y.Meta()
		if order := a.CreationTimestamp.Compare(b.CreationTimestamp); order != 0 {
			return order
		}
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return list
}
