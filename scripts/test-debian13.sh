#!/usr/bin/env bash
# Builds Patina on Debian 13 and runs there what depends on its libraries: the tests of the runtime and of PostgreSQL's parser, and one
# scenario on real agents. Debian 13 is a directory (.build-debian13/root) that is made once; Swift is this machine's. Needs root, or sudo,
# and mmdebstrap.
#
# With arguments, runs them there as a command instead: scripts/test-debian13.sh swift build
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
    printf 'make test-debian13: %s\n' "$1" >&2
    exit 1
}

command -v mmdebstrap >/dev/null || fail 'mmdebstrap is missing: apt-get install mmdebstrap'
toolchain=${PATINA_TOOLCHAIN:-$(swift -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')}
[ -x "$toolchain/bin/swift" ] || fail 'the Swift toolchain is missing'
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || fail 'need root or sudo for mounting'
    exec sudo --preserve-env=http_proxy,https_proxy,no_proxy PATINA_TOOLCHAIN="$toolchain" scripts/test-debian13.sh "$@"
fi

work=.build-debian13
root=$work/root
packages=(
    $(scripts/install-dependencies.sh --list)
    python3-aioquic                                                     # .venv belongs to another Python
    gcc g++ libcurl4 libncurses6 libxml2 tzdata                         # what the Swift toolchain calls and links
)

# The root is made again when the list of its packages has changed.
if [ "$(cat "$work/packages.txt" 2>/dev/null)" != "${packages[*]}" ]; then
    # The archive and the proxies that this machine uses. A snapshot of the archive needs its setting for expired indexes too.
    archive=$(apt-get indextargets --format '$(ORIGIN) $(RELEASE) $(REPO_URI)' 'Created-By: Packages' |
        awk '$1 == "Debian" && $2 !~ /-/ { print $3; exit }')
    [ -n "$archive" ] || fail 'apt knows no archive of Debian on this machine'
    printf 'make test-debian13: making %s\n' "$root"
    rm -rf --one-file-system "$work"
    mkdir -p "$work"
    apt-config dump --no-empty --format '%f "%v";%n' Acquire::http Acquire::https Acquire::Check-Valid-Until >"$work/apt.conf"
    mmdebstrap --quiet --variant=minbase --aptopt="$work/apt.conf" \
        --include="$(IFS=,; printf '%s' "${packages[*]}")" trixie "$root" "$archive"
    mkdir -p "$root/patina" "$root/toolchain/usr"
    printf '%s' "${packages[*]}" >"$work/packages.txt"
fi

if [ $# -eq 0 ]; then
    # The scenario asks what happens, not how fast: a busy machine may be late.
    set -- bash -euo pipefail -c '
        export PATINA_SUITE=Runtime,PostgresSQL
        # Whole modules without optimisation are the quickest to build from scratch.
        swift build --build-tests -c release -debug-info-format none -Xswiftc -Onone -Xswiftc -enable-testing -Xswiftc -use-ld=lld
        built=$SWIFTPM_BUILD_DIR/release
        "$built/patinaPackageTests.xctest" --testing-library swift-testing --no-parallel
        "$built/patina" live run scenarios/smoke/restart-three.toml --delay-error 10000'
fi

# The mounts are seen by these processes only: nothing is left of them afterwards.
exec unshare --mount --pid --fork bash -euo pipefail -c '
    root=$1 toolchain=$2
    shift 2
    mount --bind "$toolchain" "$root/toolchain/usr"
    mount --bind . "$root/patina"
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    exec chroot "$root" /usr/bin/env -i HOME=/root LANG=C.UTF-8 PATH=/toolchain/usr/bin:/usr/bin:/bin \
        SWIFTPM_BUILD_DIR=/patina/.build-debian13/build bash -c "cd /patina && exec \"\$@\"" - "$@"
' - "$root" "$toolchain" "$@"
