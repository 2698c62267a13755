#!/usr/bin/env bash
# The part of install-dependencies.sh that needs root: scripts/install-debian-packages.sh [PACKAGE...]
#
# The tests start the servers that they need, so a server that this installs is left stopped and disabled.
# Every run, even one without packages, also cleans up after an interrupted one.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

SERVICES=(haproxy nginx postgresql prometheus unbound)
# Lists the new services until they are disabled. It also tells install-dependencies.sh that a run has not cleaned up.
NEW_SERVICES=/var/lib/patina-deps.pending
LOCK=/run/patina-deps.lock
POLICY=/usr/sbin/policy-rc.d
CLUSTER_SETTINGS=/etc/postgresql-common/createcluster.d/patina.conf
INSTALL=(install --yes -qq --no-install-recommends --no-remove)
CONFIGURED='(^|[[:space:]])(installed|triggers-)'

# Prints a line for each package that contains the service's daemon: its status and, during an upgrade, the version that was configured.
# A unit file says less, because it is there before the package is configured, and nginx-common keeps it after nginx is removed.
daemon_status() {
    dpkg-query --search "/usr/*bin/${1/postgresql/postgres}" 2>/dev/null | sed 's/: .*//' |
        xargs -r dpkg-query --show --showformat='${db:Status-Status} ${Config-Version}\n' 2>/dev/null || true
}

is_developers_own() {
    local unit
    for unit in {/etc,/usr/local/lib,/lib}"/systemd/system/$1.service"; do
        # A server that was set up by hand.
        if [ -f "$unit" ] && ! dpkg-query --search "*$unit" &>/dev/null; then return 0; fi
    done
    [[ $(daemon_status "$1") =~ $CONFIGURED|[0-9] ]]
}

# Debian starts a service when it installs it, unless a policy forbids that.
hold_back_services() {
    local service
    for service in "${SERVICES[@]}"; do
        if [[ " ${*%-light} " == *" $service "* ]] && ! is_developers_own "$service"; then echo "$service"; fi
    done >>"$NEW_SERVICES"
    if grep -qs "^# Written by Patina's install-debian-packages" "$POLICY"; then rm "$POLICY"; fi
    if [ ! -e "$POLICY" ] && [ ! -L "$POLICY" ]; then
        temporary+=("$POLICY")
        cat >"$POLICY" <<END
#!/bin/sh
# Written by Patina's install-debian-packages.sh. It has no effect once that has ended, and may then be deleted.
# invoke-rc.d puts the action in parentheses if the service is disabled, and would start it after exit code 0.
case " \$* " in *" ("*) exit 101 ;; esac
grep -qs install-debian-packages /proc/$$/cmdline || exit 0
for word; do
    case \${word%%[.@-]*} in $(IFS='|' && echo "${SERVICES[*]}")) exit 101 ;; esac
done
END
        chmod 755 "$POLICY"
    fi
    # apt also configures the packages that an earlier run only unpacked.
    if [[ " $* " == *" postgresql "* ]] || grep -qx postgresql "$NEW_SERVICES"; then
        mkdir -p "${CLUSTER_SETTINGS%/*}"
        echo 'create_main_cluster = false' >"$CLUSTER_SETTINGS"
    fi
}

# Also runs after a failed installation, which may have set up some of the services.
clean_up() {
    # Neither a closed output pipe nor a signal may end this before the services are disabled.
    set +e
    trap '' PIPE HUP INT TERM
    local service status pending=()
    # The policy goes first, because it would also forbid stopping a service.
    rm -rf "${temporary[@]}" "$CLUSTER_SETTINGS"
    rmdir "${CLUSTER_SETTINGS%/*}" /etc/postgresql-common 2>/dev/null || true
    for service in $(sort -u "$NEW_SERVICES"); do
        status=$(daemon_status "$service")
        [ -n "$status" ] || continue
        echo "make deps: disabling the new service $service; the tests start their own"
        # The machine's own policy may have let it start.
        invoke-rc.d --quiet "$service" stop || echo "make deps: could not stop $service" >&2
        # If it failed to start, systemd would call the whole machine degraded.
        systemctl reset-failed "$service" 2>/dev/null
        # Configuring the package later would enable the service again.
        if ! update-rc.d "$service" disable || [[ ! $status =~ $CONFIGURED ]]; then
            echo "make deps: could not disable $service; the next run tries again, unless you delete $NEW_SERVICES" >&2
            pending+=("$service")
        fi
    done
    if [ "${#pending[@]}" -eq 0 ]; then rm -f "$NEW_SERVICES"; else printf '%s\n' "${pending[@]}" >"$NEW_SERVICES"; fi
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

ordinary=() backports=() temporary=()
release=$(. /etc/os-release && echo "$ID ${VERSION_ID:-}")
for package; do
    case "$release $package" in
    'debian 12 libngtcp2-'*) backports+=("$package") ;;
    *) ordinary+=("$package") ;;
    esac
done

# A second run must not clean up while this one installs.
exec 9>"$LOCK"
flock 9
trap clean_up EXIT
# With a trap, bash waits for apt to end before it cleans up.
trap 'exit 1' HUP INT TERM
hold_back_services "$@"
[ $# -eq 0 ] || apt-get update -qq
# These come first, because the backports need GnuTLS from the ordinary sources.
[ "${#ordinary[@]}" -eq 0 ] || apt-get "${INSTALL[@]}" "${ordinary[@]}"
[ "${#backports[@]}" -eq 0 ] || install_backports "${backports[@]}"
