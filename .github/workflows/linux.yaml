# Runs each command in a fresh Debian, whose packages the tests use.
name: linux

on:
  workflow_call:
    inputs:
      commands:
        description: a JSON list of shell commands
        type: string
        required: true
      go-version:
        description: the version of Go; by default the oldest that works, as in go.mod
        type: string
        default: "1.26"
      namespaces:
        description: let tests mount file systems and create network namespaces; they are skipped otherwise
        type: boolean
        default: false
      corpus:
        description: keep the fuzzer's corpus for the next run of the same command, and upload inputs that fail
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
      image: golang:${{ inputs.go-version }}-bookworm
      options: --init ${{ inputs.namespaces && '--privileged' || '' }}
    env:
      COMMAND: ${{ matrix.command }}
      FUZZCORPUS: .tools/corpus
      # The clone belongs to another user than that of the container.
      GIT_CONFIG_COUNT: "1"
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # A cache can't be overwritten, so each run saves a new one, and begins with the newest.
      - if: inputs.corpus
        id: corpus
        uses: actions/cache/restore@v4
        with:
          path: ${{ env.FUZZCORPUS }}
          key: corpus-${{ strategy.job-index }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: corpus-${{ strategy.job-index }}-
      - run: bash -c "$COMMAND"
      - if: inputs.corpus && !cancelled()
        uses: actions/cache/save@v4
        with:
          path: ${{ env.FUZZCORPUS }}
          key: ${{ steps.corpus.outputs.cache-primary-key }}
      - if: inputs.corpus && failure()
        uses: actions/upload-artifact@v4
        with:
          name: failing-inputs-${{ strategy.job-index }}
          path: "**/testdata/fuzz"
