#!/usr/bin/env bash
# Is process 1 of a container of the tests, in namespaces of its own, and becomes its command. The network is the caller's.
#
#   contain.sh ROOT rw|ro USER FOLDER [SOURCE:DESTINATION...] -- [NAME=VALUE...] COMMAND...
set -euo pipefail
root=$1 access=$2 user=$3 folder=$4
shift 4

mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
cp -a /dev/{null,zero,random,urandom} "$root/dev"
while [ "$1" != -- ]; do
    mount --bind --mkdir "${1%%:*}" "$root${1#*:}"
    shift
done
shift
mount -o "remount,bind,$access" "$root"

variables=()
while [[ $1 == *=* ]]; do
    variables+=("$1")
    shift
done
exec env -i "${variables[@]}" "$(command -v unshare)" --root="$root" --wd="$folder" --setuid="$user" --setgid="$user" "$@"
