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
      - uses: actions/checkout@v4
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
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-tools
      # Root lets the tests create network namespaces and small disks.
      - run: sudo --preserve-env env "PATH=$PATH" npm run ${{ matrix.step }} --campaign --no-cache
