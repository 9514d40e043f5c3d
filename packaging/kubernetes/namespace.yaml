# Anyone who can read Secrets or create pods in this namespace can add a voter.
apiVersion: v1
kind: Namespace
metadata:
  name: grapevine
  labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
