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
        [".ci/run fronts portable protocols", ".ci/run chaos apps packages", ".ci/run systemd", ".ci/run containers",
        ".ci/run long", ".ci/run generated releases", ".ci/run seeds fleet", ".ci/run conformance kubernetes apps-full dotnet", ".ci/run vulnerabilities"]

  fuzz:
    uses: ./.github/workflows/linux.yaml
    with:
      corpus: true
      commands: >-
        [".ci/run fuzz-guided", ".ci/run fuzz-http"]
