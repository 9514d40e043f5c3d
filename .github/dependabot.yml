version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /tools, /conformance/kubernetes]
    schedule:
      interval: weekly
    groups:
      modules:
        update-types: [minor, patch]
    ignore:
      # kv/consensus works around faults of this version of raft, which needs this version of go-metrics: see go.mod.
      - dependency-name: github.com/hashicorp/raft
      - dependency-name: github.com/hashicorp/go-metrics

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
