name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # Packages that are built on Debian 12 also run on Debian 13.
      image: swift:6.3-bookworm
      # The tests create namespaces and mounts, and expect orphaned processes to be reaped.
      options: --privileged --init
    steps:
      # The static executable contains this system's libraries, and Debian keeps the sources of their latest versions only.
      - run: apt-get update -qq && apt-get upgrade -y -qq && apt-get install -y -qq --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check the tag, and take the release notes from the changelog
        run: mkdir -p runs/release/files && scripts/release/notes.sh "$GITHUB_REF_NAME" >runs/release/notes.md
      - run: make packages ONLY="debian archive image manual clients sources"
      - run: make test
      - name: Collect the files
        run: |
          find dist -maxdepth 1 -type f -exec cp -t runs/release/files {} +
          # The LGPL requires these sources beside the static executable.
          tar -cf runs/release/files/patina-sources.tar -C dist sources
          cd runs/release/files && sha256sum patina-sources.tar >>checksums.txt
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: runs/release
          if-no-files-found: error

  # Only this job may write, and it runs no code from the repository or its dependencies.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Verify the checksums
        working-directory: files
        run: |
          # GitHub replaces a tilde in an asset's name with a dot, so the checksums must have that name.
          for file in *~*; do mv "$file" "${file//\~/.}"; done
          sed -i 's/~/./g' checksums.txt
          sha256sum --check --strict checksums.txt
      - name: Attach the files to the release
        run: |
          # The release exists already if the tag was created with it.
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release upload "$GITHUB_REF_NAME" files/* --clobber
          else
            gh release create "$GITHUB_REF_NAME" files/* --verify-tag --title "Patina ${GITHUB_REF_NAME#v}" --notes-file notes.md
          fi
