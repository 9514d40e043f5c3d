# Three voters and an edge: kubectl apply -k packaging/kubernetes. See docs/operations/containers.md.
# The chart in ../helm has the same objects, which a test checks.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: grapevine
images:
  - {name: registry.example.com/grapevine, newName: registry.example.com/grapevine, newTag: latest}
resources:
  - namespace.yaml # remove it for a namespace that has other workloads
  - voters.yaml
  - discovery.yaml # optional
  - edges.yaml # optional
  # - gatewayclass.yaml # for the controller, if the CRDs of Gateway API are installed
# components: [controller] # serves Ingress and Gateway API resources; it lets the voters read all Secrets
# These names are global, so they end with the namespace.
replacements:
  - source: {kind: ServiceAccount, fieldPath: metadata.namespace}
    targets:
      - select: {name: grapevine-discovery-NAMESPACE}
        fieldPaths: [metadata.name]
        options: {delimiter: "-", index: 2}
      - select: {name: grapevine-controller-NAMESPACE}
        fieldPaths: [metadata.name]
        options: {delimiter: "-", index: 2}
