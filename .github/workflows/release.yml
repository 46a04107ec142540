# Publishes a tag to npm with provenance, and builds its container image. A maintainer starts it by
# hand, on that tag.
name: release

on: workflow_dispatch

permissions:
  contents: read

jobs:
  pack:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env: { npm_config_ignore_scripts: "true" }
    outputs:
      checksum: ${{ steps.checksum.outputs.line }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: { persist-credentials: false }
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: { node-version: 26 }
      - name: The tag names the version
        run: test "$GITHUB_REF" = "refs/tags/v$(node -p 'require("./package.json").version')"
      - run: npm run release -- --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      # A later job can replace an artifact, but not this job's output.
      - id: checksum
        run: echo "line=$(sha256sum release/SHA256SUMS)" >> "$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: { name: release, path: release }

  # A job of its own, because it runs dependencies that no lock file names.
  test:
    needs: pack
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      actions: read
      contents: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: { persist-credentials: false }
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: { node-version: 26 }
      - run: gh run download "$GITHUB_RUN_ID" --name release --dir release
        env: { GH_TOKEN: "${{ github.token }}" }
      - run: sudo apt-get update && sudo apt-get install -y redis-server
      - run: npm run suite -- packages --tarballs release

  # The image is an artifact of the run, and is not pushed to a registry.
  image:
    needs: pack
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: { persist-credentials: false }
      - run: echo "IMAGE=coatcheck:${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
      - run: >-
          docker build --file server/Dockerfile --tag "$IMAGE"
          --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}"
          --label "org.opencontainers.image.revision=$GITHUB_SHA"
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - name: The image becomes ready
        run: |
          docker tag "$IMAGE" coatcheck
          docker compose up --no-build --wait --wait-timeout 120
      - run: docker save --output image.tar "$IMAGE"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: { name: image, path: image.tar }

  publish:
    needs: [pack, test, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    # Whatever runs in this job can publish, so no dependency's install script does.
    env: { npm_config_ignore_scripts: "true" }
    permissions:
      actions: read
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: { persist-credentials: false }
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: { node-version: 26 }
      - run: gh run download "$GITHUB_RUN_ID" --name release --dir release
        env: { GH_TOKEN: "${{ github.token }}" }
      - name: The checksums are those that were packed
        run: echo "$CHECKSUM" | sha256sum --check
        env: { CHECKSUM: "${{ needs.pack.outputs.checksum }}" }
      - run: npm run release -- --publish https://registry.npmjs.org
