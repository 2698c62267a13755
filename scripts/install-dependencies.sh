#!/usr/bin/env bash
# Installs what Patina is built and tested with, as far as it is missing: Debian packages (with sudo where not root) and
# the Python environment .venv of the tests. Uses no network, and asks for no password, when nothing is missing.
#
#   scripts/install-dependencies.sh [--for build|packages|tests|nightly] [--list | PACKAGE...]
#
# Without --for it is for the tests. With --list it only prints the names of the Debian packages; other arguments are further packages.
# A server that it installs is left stopped and disabled.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
    printf 'make deps: %s\n' "$1" >&2
    exit 1
}

# Earlier versions have assertions that a peer can trigger. Debian 12 has this one in its backports.
OLDEST_NGTCP2=1.11
# Exists until install-debian-packages.sh has cleaned up.
NEW_SERVICES=/var/lib/patina-deps.pending

purpose=tests
if [ "${1:-}" = --for ]; then
    purpose=${2:-}
    shift $(($# > 1 ? 2 : 1))
fi

packages=(
    libsqlite3-dev                                              # the store
    python3 dpkg-dev gcc                                        # build a newer SQLite from Debian's source package
    libngtcp2-dev libngtcp2-crypto-gnutls-dev libgnutls28-dev   # QUIC
    libnghttp2-dev                                              # HTTP/2
    libzstd-dev                                                 # compression
    libpg-query-dev                                             # PostgreSQL's grammar
    pkg-config                                                  # finds them; were it installed later, all would be compiled again
)
case $purpose in
build) ;;
packages)
    packages+=(
        autoconf automake libtool                               # GnuTLS and ngtcp2 from their sources
        umoci ca-certificates tzdata                            # the image
        git python3-venv                                        # the time of the last commit; the scripts
    )
    ;;
tests | nightly)
    packages+=(
        sqlite3                                                 # a program that is not ours, in the store's tests
        git ca-certificates                                     # what the Swift package manager calls
        curl python3-venv                                       # the end-to-end tests
        openssl libxxhash0                                      # judge certificates and hashes in the end-to-end tests
        strace                                                  # interrupts certificate renewals in the end-to-end tests
        iproute2 mount passwd                                   # make hosts of their own in the end-to-end tests
        bind9-dnsutils haproxy unbound                          # look for services in the end-to-end tests
        faketime                                                # sets the clock for certificates
        valgrind                                                # counts what rows, events and requests cost
        nginx-light                                             # is configured by templates in the end-to-end tests
        postgresql-client                                       # psql
        postgresql                                              # pgbench, and the server that the port is compared with
        ruby-activerecord ruby-pg                               # an application on the PostgreSQL port
    )
    ;;
*) fail "--for takes build, packages, tests or nightly, not '$purpose'" ;;
esac
if [ "$purpose" = nightly ]; then
    packages+=(
        chromium                                                # looks at report pages
        node-react node-react-dom                               # what the hooks of the TypeScript client are tested with
        prometheus                                              # scrapes agents and checks the alert rules
        default-jdk-headless libpostgresql-jdbc-java            # the JDBC driver
    )
fi

if [ "${1:-}" = --list ]; then
    printf '%s\n' "${packages[@]}"
    exit
fi

packages+=("$@")

if ! command -v swift >/dev/null; then
    fail 'the Swift toolchain is missing. Install Swift 6.2 or later from swift.org and put it on the PATH.'
fi

# Asks pkg-config, so that an ngtcp2 that was built by hand counts too.
has_ngtcp2() {
    pkg-config --exists "libngtcp2 >= $OLDEST_NGTCP2" "libngtcp2_crypto_gnutls >= $OLDEST_NGTCP2" 2>/dev/null
}

is_installed() {
    case $1 in
    libngtcp2-*) has_ngtcp2 ;;
    *)
        # A package has a line for each architecture that dpkg knows it for.
        dpkg-query --show --showformat='${Architecture} ${db:Status-Status}\n' "$1" 2>/dev/null |
            grep -xE "(all|$(dpkg --print-architecture)) installed" >/dev/null
        ;;
    esac
}

if command -v dpkg-query >/dev/null; then
    missing=()
    for package in "${packages[@]}"; do
        is_installed "$package" || missing+=("$package")
    done
    if [ "${#missing[@]}" -gt 0 ] || [ -e "$NEW_SERVICES" ]; then
        [ ! -e "$NEW_SERVICES" ] || echo 'make deps: cleaning up after an unfinished installation'
        [ "${#missing[@]}" -eq 0 ] || printf 'make deps: installing these Debian packages and their dependencies: %s\n' "${missing[*]}"
        become=()
        if [ "$(id -u)" -ne 0 ]; then
            command -v sudo >/dev/null || fail "need root or sudo to run: scripts/install-debian-packages.sh ${missing[*]}"
            become=(sudo)
        fi
        "${become[@]}" scripts/install-debian-packages.sh "${missing[@]}"
    fi
else
    printf 'make deps: this is not Debian; make sure that the equivalents of these are installed: %s\n' "${packages[*]}" >&2
fi

has_ngtcp2 || fail "pkg-config finds no ngtcp2 $OLDEST_NGTCP2 or later with GnuTLS support. Install one, or build on Debian 12 or 13."

[ "$purpose" != build ] || exit 0

# The environment is made again when the list of its packages has changed, or when it was made by another Python.
if ! cmp -s scripts/requirements.txt .venv/installed.txt || ! .venv/bin/python3 -c '' 2>/dev/null; then
    printf 'make deps: installing the Python packages of scripts/requirements.txt in .venv\n'
    rm -rf .venv
    python3 -m venv .venv
    .venv/bin/python3 -m pip install --quiet --disable-pip-version-check --requirement scripts/requirements.txt
    cp scripts/requirements.txt .venv/installed.txt
fi
