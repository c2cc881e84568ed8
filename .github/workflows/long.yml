name: Long and release tests

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  steps:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - id: list
        run: |
          node --input-type=module >> "$GITHUB_OUTPUT" <<'EOF'
          import { TIERS } from './tools/bootstrap/tiers.mjs';
          const list = (tier) => Object.keys(TIERS[tier]).map((name) => `test:${tier} -- ${name}`);
          console.log(`names=${JSON.stringify(['long', 'release'].flatMap(list))}`);
          EOF

  long:
    needs: steps
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.steps.outputs.names) }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          # The speed guard and the tests of the previous release build earlier commits.
          fetch-depth: 0
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-tools llvm valgrind
      # Root lets the tests create network namespaces and small disks.
      - run: sudo --preserve-env env "PATH=$PATH" npm run ${{ matrix.step }} --campaign --no-cache
