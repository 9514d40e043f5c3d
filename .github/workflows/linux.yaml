# Runs each command in a fresh Debian, whose packages the tests use.
name: linux

on:
  workflow_call:
    inputs:
      commands:
        description: a JSON list of shell commands
        type: string
        required: true
      namespaces:
        description: let tests mount file systems and create network namespaces; they are skipped otherwise
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    name: ${{ matrix.command }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(inputs.commands) }}
    container:
      image: golang:1.26-bookworm
      options: --init ${{ inputs.namespaces && '--privileged' || '' }}
    env:
      COMMAND: ${{ matrix.command }}
      # The clone belongs to another user than that of the container.
      GIT_CONFIG_COUNT: "1"
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests and lint build the earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash -c "$COMMAND"
