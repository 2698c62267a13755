#!/usr/bin/env bash
# Runs the store's tests with the SQLite of another Debian release: scripts/test-sqlite.sh unstable
#
# The tests are built here and run there, in a directory (.build-sqlite/RELEASE) that is made anew when it is a week old. SQLite and the C
# library are that release's, all other libraries this machine's. Needs root, or sudo, and mmdebstrap. Further arguments go to the tests.
set -euo pipefail
cd "$(dirname "$0")/.."
release=${1:?which release? for example: scripts/test-sqlite.sh unstable}
shift

fail() {
    printf 'test-sqlite %s: %s\n' "$release" "$1" >&2
    exit 1
}

command -v mmdebstrap >/dev/null || fail 'mmdebstrap is missing: apt-get install mmdebstrap'
become=()
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || fail 'need root or sudo for mounting'
    become=(sudo --preserve-env=http_proxy,https_proxy,no_proxy)
fi

root=.build-sqlite/$release
if [ -z "$(find "$root/made" -mtime -7 2>/dev/null)" ]; then
    # The archive and the proxies that this machine uses. A snapshot of the archive needs its setting for expired indexes too.
    archive=$(apt-get indextargets --format '$(ORIGIN) $(RELEASE) $(REPO_URI)' 'Created-By: Packages' |
        awk '$1 == "Debian" && $2 !~ /-/ { print $3; exit }')
    [ -n "$archive" ] || fail 'apt knows no archive of Debian on this machine: apt-get update'
    printf 'test-sqlite %s: making %s\n' "$release" "$root"
    "${become[@]}" rm -rf --one-file-system "$root"
    mkdir -p .build-sqlite
    apt-config dump --no-empty --format '%f "%v";%n' Acquire::http Acquire::https Acquire::Check-Valid-Until >.build-sqlite/apt.conf
    "${become[@]}" mmdebstrap --quiet --variant=minbase --aptopt=.build-sqlite/apt.conf \
        --include=libsqlite3-0,sqlite3,libstdc++6,tzdata "$release" "$root" "$archive" || fail 'the release cannot be had (see above)'
    "${become[@]}" touch "$root/made"
fi

make --no-print-directory build-tests SQLITE=system
tests=$PWD/.build/release/patinaPackageTests.xctest
toolchain=$(swift -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')

# Seen by these processes only: nothing is left of the mounts afterwards.
exec "${become[@]}" unshare --mount --pid --fork bash -euo pipefail -c '
    root=$1 toolchain=$2 tests=$3
    shift 3
    mkdir -p "$root$PWD" "$root$toolchain" "$root/libraries"
    # What else the tests are linked with.
    ldd "$tests" | awk "\$3 ~ /^\/(usr\/)?lib\// && \$1 !~ /^(lib(c|m|dl|rt|pthread|resolv|sqlite3|stdc\+\+|gcc_s)|ld-linux.*)[.]so/ { print \$3 }" |
        xargs --no-run-if-empty cp --dereference --target-directory="$root/libraries"
    mount --bind "$toolchain" "$root$toolchain"
    mount --rbind "$PWD" "$root$PWD"
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    exec chroot "$root" /usr/bin/env -i HOME=/root LANG=C.UTF-8 PATH=/usr/bin:/bin LD_LIBRARY_PATH=/libraries \
        bash -c "cd \"\$0\" && sqlite3 --version && exec \"\$@\"" "$PWD" "$tests" --testing-library swift-testing "$@"
' - "$root" "$toolchain" "$tests" --filter '^StoreTests\.' "$@"
