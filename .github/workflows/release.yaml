name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/linux.yaml
    with:
      go-version: "1.27" # the one that builds the release below
      namespaces: true
      commands: '[".ci/run"]'

  publish:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write # for the release
      packages: write # for the image and the chart
      id-token: write # for the certificates of signatures
      attestations: write # for the provenance
    env:
      VERSION: ${{ github.ref_name }} # git describe could choose a candidate's tag of the same commit
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Go records the version of the module from the tags
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27" # as in the Dockerfile; go.mod names the oldest Go that works
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: |
          micromamba create -y -q -p "$RUNNER_TEMP/tools" --override-channels -c conda-forge cosign=3.0.4 syft=1.44.0
          echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"
          echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - id: push
        run: |
          make release sign push
          echo "image=$(cat bin/pushed/image)" >>"$GITHUB_OUTPUT"
          echo "chart=$(cat bin/pushed/chart)" >>"$GITHUB_OUTPUT"
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: bin/dist/SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.REGISTRY }}/grapevine
          subject-digest: ${{ steps.push.outputs.image }}
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.REGISTRY }}/charts/grapevine
          subject-digest: ${{ steps.push.outputs.chart }}
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
