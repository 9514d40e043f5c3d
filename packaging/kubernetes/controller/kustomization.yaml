# Adds the controller for Ingress and Gateway API, and port 443. See ../kustomization.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - controller.yaml
patches:
  - target: {kind: StatefulSet, name: grapevine}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --kubernetes-controller}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --kubernetes-publish-service=grapevine}
  # The ports 80 and 443 are left to Gateways with addresses of their own, for which the sysctl lets the agent listen on them.
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: "--https=:8443"}
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: https, containerPort: 8443}}
      - {op: add, path: /spec/template/spec/securityContext/sysctls, value: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]}
  - target: {kind: Service, name: grapevine}
    patch: |
      - {op: add, path: /spec/ports/-, value: {name: https, port: 443, targetPort: https}}
