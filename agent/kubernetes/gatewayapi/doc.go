// Package gatewayapi translates the resources of Gateway API v1.6, standard channel: GatewayClass, Gateway, ListenerSet,
// HTTPRoute, GRPCRoute, ReferenceGrant and BackendTLSPolicy. The status of a GatewayClass lists the supported features.
//
// # Gateways
//
// With ranges, each Gateway gets one address from the ranges, the lowest free one, and keeps the one in its status. spec.addresses may
// ask for one free address within the ranges. Each port becomes a named listener without probe paths. It offers only the
// certificates of its Gateway, each for the hostname of its listener. A request belongs to the listener with the most
// specific hostname, and gets 404 if no route of that listener matches.
//
// A Gateway can't have the port of the node's API, gossip or metrics, nor the port of http or https if these listen on all
// interfaces, as with the default :8080. Bind them to one address to share their ports with Gateways. A node opens a
// Gateway's ports when the address is local to it, and until then raises an alarm. With Input.Listening, the Gateway is
// not programmed until a node has opened each port.
//
// Frontend validation requires client certificates on the port. In the mode AllowInsecureFallback, none is requested.
// A listener is not served if it has tls.options, an invalid certificate or an invalid authority, or if its protocol is
// neither HTTP nor HTTPS. TCPRoutes, UDPRoutes and TLSRoutes only get a status that says so. A Gateway or a GatewayClass
// with a parametersRef is not accepted.
//
// # The shared address
//
// Without ranges, Gateways share the published address, and the default listeners serve their routes beside the routes of
// Ingresses. Each host belongs to one namespace: the namespace of the listener that names it, or the namespace of the route if the
// listener has no hostname. A certificate is offered only for such hosts. Frontend validation is refused. Routes with hosts have
// negative orders, and receive the paths of probes if they or their listener name the host.
//
// # Routes
//
// Each match of a rule becomes a route. On a named listener its order is positive, so an operator's route comes first
// by default. The precedence is the specification's: hostname, exact path, regular expression (RE2, for the whole path),
// longest prefix, method, number of headers, number of query parameters, age, name, and position of the rule. Only the
// first 36 characters of namespace/name count. HTTPRoutes and GRPCRoutes may share a hostname.
//
// A rule responds with 500 if it has no backend, or a filter that can't be applied: an invalid ExtensionRef, ExternalAuth, an
// unknown type, a filter of a backendRef that doesn't change headers, or a request header whose value has the
// form secret:NAME. An invalid match receives no requests; if its rule also has such a filter or an ExtensionRef, all rules of the resource
// respond with 500. The status of the resource has the reason. Mirrors after the first, retry and sessionPersistence
// are ignored, and cause an event. A GRPCRoute responds with 503 instead of 500, which its clients report as UNAVAILABLE.
//
// The timeouts request and backendRequest limit the time until the head of the response, and 0s means 24 hours.
//
// # Backends
//
// A backend must be a TCP port of a Service that is not of the type ExternalName. It becomes a cluster that discovers
// its instances, and that all routes with the same settings share. The share of an invalid backend gets 500, through the
// route's field fault if other backends are valid. The appProtocol kubernetes.io/h2c selects HTTP/2. The appProtocols
// https and kubernetes.io/wss need a BackendTLSPolicy. While its policy is invalid, a backend is invalid.
//
// A Service, a Secret or a ConfigMap of another namespace needs a ReferenceGrant. Authorities are read from the key
// ca.crt of a ConfigMap or a Secret.
//
// # Limits
//
// A Gateway has at most 16 ports and, with its ListenerSets, 1,024 listeners. All Gateways together have at most 256
// ports; the oldest get them. A certificate with its key, or a set of authorities, has at most 128 KiB. An HTTPRoute or a
// GRPCRoute is not accepted if it has more than 16 rules, or would need more than 1,024 routes.
package gatewayapi
