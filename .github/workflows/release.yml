name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

concurrency: publish

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  # This job cannot publish. The last one publishes the files that this one has rehearsed.
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    outputs:
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-tools llvm
      - run: npm install --global "$(jq -r .packageManager package.json)" && pnpm install --frozen-lockfile
      - id: names
        run: echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_OUTPUT"
      - run: npm run archives
      - run: pnpm release pack --tag "$GITHUB_REF_NAME" --image "$IMAGE" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env:
          IMAGE: ${{ steps.names.outputs.image }}
      - run: pnpm release rehearse --packed
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: release
          path: |
            .release/npm/
            .release/charts/
            .release/archives/
            .release/image/
          include-hidden-files: true
          if-no-files-found: error

  # The rehearsal can run only its own platform's Valkey package.
  valkey:
    needs: build
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux-arm64, os: ubuntu-24.04-arm }
          - { platform: darwin-x64, os: macos-15-intel }
          - { platform: darwin-arm64, os: macos-latest }
    steps:
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: release
      - run: |
          npm install --prefix . --ignore-scripts --omit=optional ./npm/undermoon{,-proxy,-broker,-coordinator,"-valkey-$PLATFORM"}-"${GITHUB_REF_NAME#v}".tgz
          node node_modules/undermoon/dist/cli.js up --tour --engine "node_modules/@undermoon/valkey-$PLATFORM/bin/valkey-server"
        env:
          PLATFORM: ${{ matrix.platform }}

  # Every step can be repeated. npm comes late, because its versions cannot be replaced.
  publish:
    needs: [test, build, valkey]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    environment: release
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    env:
      IMAGE: ${{ needs.build.outputs.image }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: npm install --global "$(jq -r .packageManager package.json)" && pnpm install --frozen-lockfile
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: release
          path: .release
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-path: |
            .release/archives/*.tar.gz
            .release/charts/*.tgz

      - uses: docker/setup-qemu-action@29109295f81e9208d7d86ff1c6c12d2833863392 # v3.6.0
      - uses: docker/setup-buildx-action@e468171a9de216ec08956ac3ada2f0791b6bd435 # v3.11.1
      - uses: docker/login-action@74a5d142397b4f367a81961eba4e8cd7edddf772 # v3.4.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - id: metadata
        uses: docker/metadata-action@902fa8ec7d6ecbf8d84d538b9b233a880e428804 # v5.7.0
        with:
          images: ${{ env.IMAGE }}
          # The charts use the exact version, and compose.yaml uses major.minor.
          tags: |
            type=semver,pattern={{version}}
            type=semver,pattern={{major}}.{{minor}}
      - id: image
        uses: docker/build-push-action@263435318d21b8e681c14492fe198d362a7d2c83 # v6.18.0
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          labels: ${{ steps.metadata.outputs.labels }}
          # The image gets no tag until it has passed the smoke test.
          outputs: type=image,name=${{ env.IMAGE }},push-by-digest=true,name-canonical=true,push=true
      - name: Run the image on both architectures
        run: |
          for platform in linux/amd64 linux/arm64; do
            for command in undermoon{,-proxy,-broker,-coordinator,-operator}; do
              docker run --rm --platform "$platform" "$IMAGE@$DIGEST" "$command" --version
            done
            # Docker stores only one platform per digest.
            docker image rm "$IMAGE@$DIGEST"
          done
        env:
          DIGEST: ${{ steps.image.outputs.digest }}
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Tag the image
        run: for tag in $TAGS; do docker buildx imagetools create --tag "$tag" "$IMAGE@$DIGEST"; done
        env:
          DIGEST: ${{ steps.image.outputs.digest }}
          TAGS: ${{ steps.metadata.outputs.tags }}

      - name: Publish the packages
        # Without the token, npm uses trusted publishing.
        run: |
          registry=$(npm config get registry)
          if [ -n "$NPM_TOKEN" ]; then echo "${registry#https:}:_authToken=\${NPM_TOKEN}" >> ~/.npmrc; fi
          pnpm release publish
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
      - name: Publish the archives and charts
        run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --draft --verify-tag \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          gh release upload "$GITHUB_REF_NAME" --clobber .release/archives/{*.tar.gz,SHA256SUMS} .release/charts/*.tgz
          gh release edit "$GITHUB_REF_NAME" --draft=false
        env:
          GH_TOKEN: ${{ github.token }}
