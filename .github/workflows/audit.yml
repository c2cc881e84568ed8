name: Advisories

# An advisory can appear without a commit, so this also runs daily.
on:
  schedule:
    - cron: '43 1 * * *'
  workflow_call:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: npm install --global "$(jq -r .packageManager package.json)"
      - run: pnpm audit --prod
