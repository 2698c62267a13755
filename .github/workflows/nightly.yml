name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          parts=$(python3 scripts/nightly/run.py --json)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }} ${{ matrix.shard }}/${{ matrix.part == 'swarms' && 4 || 1 }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
        shard: [1]
        # The swarms are spread over four jobs.
        include:
          - { part: swarms, shard: 2 }
          - { part: swarms, shard: 3 }
          - { part: swarms, shard: 4 }
    container:
      image: swift:6.3-bookworm
      # The tests create namespaces and mounts, and expect orphaned processes to be reaped.
      options: --privileged --init
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends bzip2 ca-certificates curl git make
      - uses: actions/checkout@v4
        with:
          # The tests of compatibility build earlier commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.part == 'consul-programs'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: make test-nightly
        env:
          PART: ${{ matrix.part }}
          SHARD: ${{ matrix.shard }}/4
          SEEDS: 2000
        # Every run takes new swarm seeds. The other parts ignore these options.
        run: make test-nightly ONLY="$PART" OPTIONS="--shard $SHARD --swarm-seeds $SEEDS --first-seed $((GITHUB_RUN_NUMBER * SEEDS))"
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}-${{ matrix.shard }}
          path: runs/nightly
