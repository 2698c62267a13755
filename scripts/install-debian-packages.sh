#!/usr/bin/env bash
# The part of install-dependencies.sh that needs root: scripts/install-debian-packages.sh PACKAGE...
#
# The tests start the servers that they need, so a server that this installs is left stopped and disabled.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

SERVICES=(haproxy nginx postgresql prometheus unbound)
POLICY=/usr/sbin/policy-rc.d
CLUSTER_SETTINGS=/etc/postgresql-common/createcluster.d/patina.conf
INSTALL=(install --yes -qq --no-install-recommends --no-remove)

has_service() {
    local folder
    for folder in /etc /usr/local/lib /lib; do
        [ ! -f "$folder/systemd/system/$1.service" ] || return 0
    done
    return 1
}

# Debian starts a service when it installs it, unless a policy forbids that.
hold_back_services() {
    local service
    for service in "${SERVICES[@]}"; do
        has_service "$service" || absent_services+=("$service")
    done
    if [ ! -e "$POLICY" ] && [ ! -L "$POLICY" ]; then
        temporary+=("$POLICY")
        cat >"$POLICY" <<END
#!/bin/sh
# Written by Patina's install-debian-packages.sh. It has no effect once that has ended, and may then be deleted.
grep -qs install-debian-packages /proc/$$/cmdline || exit 0
for word; do
    case \${word%%[.@-]*} in $(IFS='|' && echo "${SERVICES[*]}")) exit 101 ;; esac
done
END
        chmod 755 "$POLICY"
    fi
    temporary+=("$CLUSTER_SETTINGS")
    mkdir -p "${CLUSTER_SETTINGS%/*}"
    echo 'create_main_cluster = false' >"$CLUSTER_SETTINGS"
}

# Also runs after a failed installation, which may have set up some of the services.
clean_up() {
    local service
    for service in "${absent_services[@]}"; do
        has_service "$service" || continue
        echo "make deps: disabling the new service $service; the tests start their own"
        # The machine's own policy may have let it start.
        invoke-rc.d --quiet "$service" stop || echo "make deps: could not stop $service" >&2
        update-rc.d "$service" disable || echo "make deps: could not disable $service" >&2
    done
    rm -rf "${temporary[@]}"
    rmdir "${CLUSTER_SETTINGS%/*}" /etc/postgresql-common 2>/dev/null || true
}

# The source is not added to the machine's: Debian retires backports, and every later `apt-get update` would then fail.
install_backports() {
    local work mirror source
    work=$(mktemp -d)
    temporary+=("$work")
    chmod 755 "$work"
    mkdir -p "$work/lists/partial"
    local options=(
        "-oDir::Etc::SourceList=$work/sources.list" -oDir::Etc::SourceParts=- "-oDir::State::Lists=$work/lists"
        -oDir::Cache::pkgcache= -oDir::Cache::srcpkgcache=
    )
    mirror=$(apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' |
        awk '$1 == "bookworm" && !found++ { print $2 }')
    # A retired suite moves from the mirrors to Debian's archive, where its signature is no longer renewed.
    for source in ${mirror:+"$mirror"} '[check-valid-until=no] http://archive.debian.org/debian'; do
        echo "make deps: taking $* from bookworm-backports at ${source##* }; that package source is added for this installation only"
        echo "deb $source bookworm-backports main" >"$work/sources.list"
        if apt-get "${options[@]}" update -qq --error-on=any; then
            apt-get "${options[@]}" "${INSTALL[@]}" --target-release bookworm-backports "$@"
            return
        fi
    done
    echo "make deps: cannot reach bookworm-backports. Check the network, or install $* 1.11 or later yourself." >&2
    return 1
}

ordinary=() backports=() absent_services=() temporary=()
release=$(. /etc/os-release && echo "$ID ${VERSION_ID:-}")
for package; do
    case "$release $package" in
    'debian 12 libngtcp2-'*) backports+=("$package") ;;
    *) ordinary+=("$package") ;;
    esac
done

apt-get update -qq
trap clean_up EXIT
hold_back_services
# These come first, because the backports need GnuTLS from the ordinary sources.
[ "${#ordinary[@]}" -eq 0 ] || apt-get "${INSTALL[@]}" "${ordinary[@]}"
[ "${#backports[@]}" -eq 0 ] || install_backports "${backports[@]}"
