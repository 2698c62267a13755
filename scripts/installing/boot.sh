#!/usr/bin/env bash
# Is process 1 of a host of the tests, in namespaces of its own, and becomes its systemd: boot.sh ROOT
# The host sees none of this machine's disks, and can change none of its kernel's settings.
set -euo pipefail
cd "$1"

mount --bind . .
cd "$1"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

pivot_root . mnt
umount --lazy /mnt
exec setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read \
    env -i container=other /lib/systemd/systemd --unit=multi-user.target
