# The static layer: what is served before anything was set, and what shows
# through again when the operator's key of the same id goes.
listeners:
  http: ":8080"

routes:
  hello:
    path: /hello/{**catch-all}
    description: two echo backends that take turns
    backends:
      - http://127.0.0.1:5010
      - http://127.0.0.1:5011

clusters:
  hello: # the settings for the backends of the route hello
    resilience: {circuitBreaker: {failureThreshold: 0.9, breakDuration: 2s}}
