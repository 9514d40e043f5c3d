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
        [".ci/run slow", ".ci/run fuzz fronts portable protocols", ".ci/run chaos apps packages",
        ".ci/tools tests && make conformance-kubernetes", "make seeds", "make vulnerabilities",
        "GRAPEVINE_LONG=1 go test -run TestCutOffNodeKeepsServices ./agent/agenttest"]
