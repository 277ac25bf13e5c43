# Publishes all files of cmd/syllecta/packaging/build.sh as the GitHub release of a version tag.
name: Release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]
permissions: {}
jobs:
  # This job runs the code of dependencies, so its token can only read.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Check that the tag is the version of the source
        run: |
          version=$(sed -n 's/^var version = "\(.*\)"$/\1/p' cmd/syllecta/version.go)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but cmd/syllecta/version.go has $version; nothing was published"
            exit 1
          fi
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version: "1.26"
          check-latest: true
          cache: false # a release takes nothing from other runs
      - name: Install buildah, which writes the images
        run: command -v buildah || .ci/install buildah
      - name: Build
        env:
          ONLY: archive deb sbom image wheel npm site # a client or a site that is named here cannot be left out
        run: cmd/syllecta/packaging/build.sh
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: dist
          path: |
            dist/syllecta*
            dist/SHA256SUMS
          if-no-files-found: error
          retention-days: 7

  # As root, because one test installs the Debian package in a mount namespace. Git must then trust the runner's checkout.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - run: sudo git config --system --add safe.directory "$PWD"
      - run: sudo env CI=true "PATH=$PATH" .ci/stages/packages

  publish:
    needs: [build, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: dist
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          flags=(--verify-tag --title "Syllecta ${GITHUB_REF_NAME#v}")
          [[ $GITHUB_REF_NAME != *-* ]] || flags+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" \
            --notes "The [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/docs/CHANGELOG.md) says what changed." \
            syllecta* SHA256SUMS
