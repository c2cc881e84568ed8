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

  # This job cannot publish. The next one publishes the files that this one has rehearsed.
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    outputs:
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends redis-tools
      - run: npm install --global "$(jq -r .packageManager package.json)" && pnpm install --frozen-lockfile
      - id: names
        run: echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_OUTPUT"
      - run: npm run archives
      - run: pnpm release pack --tag "$GITHUB_REF_NAME" --image "$IMAGE" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env:
          IMAGE: ${{ steps.names.outputs.image }}
      - run: pnpm release rehearse --packed
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            .release/npm/
            .release/charts/
            .release/archives/
            .release/image/
          include-hidden-files: true
          if-no-files-found: error

  # Every step can be repeated. npm comes late, because its versions cannot be replaced.
  publish:
    needs: [test, build]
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
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm install --global "$(jq -r .packageManager package.json)" && pnpm install --frozen-lockfile
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: .release
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: |
            .release/archives/*.tar.gz
            .release/charts/*.tgz

      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - id: metadata
        uses: docker/metadata-action@v5
        with:
          images: ${{ env.IMAGE }}
          # The charts use the exact version, and compose.yaml uses major.minor.
          tags: |
            type=semver,pattern={{version}}
            type=semver,pattern={{major}}.{{minor}}
      - id: image
        uses: docker/build-push-action@v6
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          tags: ${{ env.IMAGE }}:candidate
          labels: ${{ steps.metadata.outputs.labels }}
          push: true
      - name: Run the image on both architectures
        run: |
          for platform in linux/amd64 linux/arm64; do
            docker run --rm --pull always --platform "$platform" "$IMAGE:candidate" undermoon --version
          done
      - uses: actions/attest-build-provenance@v3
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
