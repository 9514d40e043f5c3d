apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
spec: {controllerName: grapevine.example/gateway}
