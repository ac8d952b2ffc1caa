# shellcheck shell=bash
# Imitates machines with the package installed, in private mount, network and process namespaces. The host's /etc and
# /var/lib are never written, and every process ends with the script. Sourced, with the program's path in $1.
#
# Real: the program, the user holdfast, file permissions, and the units' commands and directories.
# Not real: sudo, and systemctl (see fake_systemctl.sh). install_story.sh has the real systemd.
# shellcheck disable=SC2032,SC2033  # after sudo, holdfast is the program and not the function
sources=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
# shellcheck source=tests/support/eventually.sh
. "$sources/tests/support/eventually.sh"
# shellcheck source=tests/packaging/expect.sh
. "$sources/tests/packaging/expect.sh"
export PATH=$PATH:/usr/sbin:/sbin no_proxy='*'
unset HOLDFAST_CONFIG

fail() { echo "FAIL: $*"; tail -n 15 /run/test/*.log; exit 1; }
skip() { echo "SKIP: $*"; exit 77; }
require() {
  local tool
  for tool; do command -v "$tool" >/dev/null || skip "there is no $tool"; done
}

if [ $$ -ne 1 ]; then
  isolate=(unshare --mount --net --pid --kill-child --mount-proc)
  { [ "$(id -u)" -eq 0 ] && "${isolate[@]}" true; } || skip "private namespaces need root"
  scratch=$(mktemp -d /var/tmp/holdfast-machine.XXXXXX)
  trap 'rm -rf "$scratch"' EXIT
  "${isolate[@]}" "$0" "$(realpath "$1")" "$scratch"
  exit
fi

require ip setpriv systemd-sysusers curl
ip link set lo up
# The sources and the build may be in a directory that is covered below.
scratch=${2:?}
chmod 755 "$scratch"
mkdir "$scratch"/{bin,etc,etc.work}
ln "$1" "$scratch/bin/holdfast" 2>/dev/null || cp "$1" "$scratch/bin/holdfast"
cp "$sources/tests/packaging/fake_systemctl.sh" "$scratch/bin/systemctl"
cp "$sources"/systemd/*.{service,timer} "$sources"/packaging/debian/{holdfast.toml,sysusers.conf} \
  "$sources/tests/support/eventually.sh" "$scratch"
mount -t tmpfs -o mode=755 run /run
mkdir /run/test
mount --bind "$scratch" /run/test
mount -t overlay -o "lowerdir=/etc,upperdir=$scratch/etc,workdir=$scratch/etc.work" etc /etc ||
  skip "/etc cannot be overlaid"
systemd-sysusers /run/test/sysusers.conf >/dev/null 2>&1
mkdir -p /etc/holdfast
install -D -m 644 -t /etc/systemd/system /run/test/*.{service,timer}  # for `holdfast check`
PATH=/run/test/bin:$PATH

# machine NAME: switches to that machine's disk and to its user's home. Running services keep their own.
machine() {
  local disk=/run/test/machines/$1 place
  if [ ! -d "$disk" ]; then
    mkdir -p "$disk"/{etc/holdfast,var/lib,srv,home}
    install -m 644 /run/test/holdfast.toml "$disk/etc/holdfast"
    chown nobody "$disk/home"
  fi
  for place in /etc/holdfast /var/lib /srv /home; do mount --bind "$disk$place" $place; done
  cd /home || exit 1
}

as_user() { setpriv --reuid "$1" --regid "$(id -g "$1")" --init-groups "${@:2}"; }
holdfast() { as_user nobody holdfast "$@"; }
sudo() { if [ "$1" = -u ]; then as_user "${@:2}"; else env "$@"; fi; }

# start_trial ARGUMENT...: runs the program in the background, as the reader, until it is ready.
start_trial() {
  : >/run/test/trial.log
  setpriv --reuid nobody --regid nogroup --clear-groups holdfast "$@" >>/run/test/trial.log 2>&1 &
  trial=$!
  eventually grep -q ' ready site=\|gateway starting' /run/test/trial.log || fail "the trial did not start"
}
stop_trial() { kill "$trial" && wait "$trial"; }

# audited CONFIG FIELD...: those totals of `holdfast audit`, on one line.
audited() { sudo holdfast audit --json -c "$1" | jq -r '[.[$ARGS.positional[]]] | join(" ")' --args "${@:2}"; }
# await_rejection CONFIG: a rejected record is quarantined only once its target accepts another after the rejection.
await_rejection() { eventually has_rejected_record "$1" || fail "no record was rejected"; }
has_rejected_record() { [[ $(sudo holdfast spool list -c "$1") == *rejected_by:* ]]; }
