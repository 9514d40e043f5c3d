name: night

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    uses: ./.github/workflows/linux.yaml
    with:
      namespaces: true
      commands: >-
        [".ci/run slow", ".ci/run fronts portable protocols", ".ci/run chaos apps packages",
        ".ci/tools tests && make conformance-kubernetes", "make seeds", "make vulnerabilities",
        "GRAPEVINE_LONG=1 go test -run TestCutOffNodeKeepsServices ./agent/agenttest"]

  fuzz:
    uses: ./.github/workflows/linux.yaml
    with:
      corpus: true
      commands: >-
        ["make fuzz FUZZTIME=1m", "make fuzz FUZZTIME=10m PACKAGES='gateway/http1 gateway/http2'"]
