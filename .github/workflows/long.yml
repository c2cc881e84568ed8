name: Long tests

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        step:
          [
            tests,
            guard,
            simulation,
            chaos,
            migration,
            maintenance,
            maintenance-balanced,
            broker-faults,
            drill,
            proxy-faults,
            differential,
            redis8,
            valkey,
            console,
            frameworks,
            monitoring,
            kubernetes,
            compose,
            machines,
          ]
    steps:
      - uses: actions/checkout@v4
        with:
          # The performance guard builds its baseline commit.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-tools
      # Root lets the tests create network namespaces and small disks.
      - run: sudo --preserve-env env "PATH=$PATH" npm run test:long -- ${{ matrix.step }}
