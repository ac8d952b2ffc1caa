#!/usr/bin/env bash
# The scenarios of check_portable.sh, which runs this as the first process of new namespaces, so nothing outlives it.
# The current directory has the unpacked archive in `bundle`, the image in `container`, and its `image.json`.
set -euo pipefail
emulator=$1
tests=$(realpath "$(dirname "$0")/..")
# shellcheck source=tests/support/eventually.sh
. "$tests/support/eventually.sh"
export no_proxy='*'
[ "$$" -eq 1 ] || { echo "run check_portable.sh instead"; exit 2; }

fail() { echo "FAIL: $*"; tail -n 20 service.log servers.log; exit 1; }

# use_archive and use_image set these. `home` and `installed` are paths in `root`; `variables` is the whole environment.
root='' home='' installed='' enter=() program=() variables=()
holdfast() { env -i "${variables[@]}" "${enter[@]}" "${program[@]}" "$@"; }

# start ARGUMENT...: the service is the first process of a PID namespace, as in a container.
start() {
  : >service.log
  env -i "${variables[@]}" "${enter[@]}" --pid --fork --kill-child --mount-proc "${program[@]}" "$@" \
    >>service.log 2>&1 &
  supervisor=$!
  eventually ready_or_gone
  grep -q ' ready site=' service.log || fail "the service did not start"
  service=$(xargs <"/proc/$supervisor/task/$supervisor/children")
}
ready_or_gone() { grep -q ' ready site=' service.log || ! kill -0 "$supervisor"; }
stop() { { kill "$service" && wait "$supervisor"; } || fail "the service did not stop cleanly"; }
post() { curl -fsS -o /dev/null --data-binary "$1" http://127.0.0.1:8080/pump/7 || fail "the message was refused"; }
served() { grep -qx "$1" servers.log; }

# Gives the root what a kernel provides, and the address of the DNS server.
prepare_root() {
  mkdir -p "$root"/{dev,etc,proc,var/tmp}
  mount --bind "$root" "$root"
  mount -t proc proc "$root/proc"
  for device in null urandom; do
    : >"$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
  done
  echo 'nameserver 127.0.0.53' >"$root/etc/resolv.conf"
}

register_emulator() {
  local machine
  machine=$(od -An -tx1 -j18 -N2 bundle/holdfast | sed 's/ /\\x/g')
  mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
  printf ':holdfast:M:18:%s::%s:F' "$machine" "$emulator" >/proc/sys/fs/binfmt_misc/register
}

start_servers() {
  ip link set lo up
  for name in hub other; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name.test" \
      -addext "subjectAltName=DNS:$name.test" -keyout "$name.key" -out "$name.pem" 2>/dev/null
  done
  : >service.log
  : >servers.log
  python3 "$tests/packaging/portable_servers.py" hub.pem hub.key >>servers.log &
  eventually served ready || fail "the servers did not start"
}

# As an ordinary user, through a symbolic link, from a directory with a space in its name.
use_archive() {
  root=$PWD/empty home=/data installed='/some where/holdfast' program=(/holdfast) variables=()
  mkdir -p "$root/some where" "$root$home" "$root/var/tmp"
  chmod 1777 "$root$home" "$root/var/tmp"
  cp -a bundle "$root$installed"
  ln -s "${installed#/}/holdfast" "$root/holdfast"
  enter_as 1000 1000
  [[ $(holdfast --version) == 'holdfast '[0-9]* ]] || fail "holdfast does not start without /proc and /dev"
  prepare_root
}

# json FILE EXPRESSION: prints the items of a list, one on each line. `it` is the document.
json() { python3 -c "import json, sys; it = json.load(open(sys.argv[1])); print(*($2), sep='\n')" "$1"; }

use_image() {
  root=$PWD/container/rootfs installed=/opt/holdfast home=$(json image.json '[it["config"]["WorkingDir"]]')
  mapfile -t program < <(json image.json 'it["config"]["Entrypoint"]')
  mapfile -t variables < <(json image.json 'it["config"]["Env"]')
  local ids
  mapfile -t ids < <(json container/config.json 'it["process"]["user"][id] for id in ("uid", "gid")')
  [ "${ids[0]}" -ne 0 ] || fail "the image runs as root"
  [ "$(json image.json 'it["config"]["Volumes"]')" = "$home" ] || fail "the working directory is no volume"
  enter_as "${ids[@]}"
  prepare_root
}

enter_as() {
  enter=("$(command -v unshare)" --root="$root" --wd="$home")
  [ -n "$emulator" ] || enter+=(--setuid="$1" --setgid="$2")
}

has_reading() { [ "$(cat "$root$home"/out/pump/7/*)" = "$1" ]; }

quick_start() {
  holdfast init box --to ./out >/dev/null || fail "init failed"
  start run -c box/holdfast.toml
  post 21.5
  eventually has_reading 21.5 || fail "the message did not arrive"
  [ "$(cat "/proc/$service/comm")" = holdfast ] || fail "the process is named $(cat "/proc/$service/comm")"
  stop
  rm -r "$root$home"/{box,out}
  echo "the quick start works"
}

# configure NAME [LINE]...: a new device with an HTTPS target. The lines continue that target's table.
configure() {
  holdfast init "$1" --to https://hub.test/in >/dev/null || fail "init failed"
  config=$1/holdfast.toml
  printf '%s\n' "${@:2}" '[web]' >lines
  sed -i -e '/^\[web]/{r lines' -e 'd}' "$root$home/$config"
  : >servers.log
}

every_client_trusts_the_bundled_store() {
  local sql=('host = "hub.test"' 'database = "ops"' 'user = "holdfast"' 'password_file = "password"'
    '[[target.table]]' 'subjects = [">"]' 'table = "readings"' 'columns = { device = "subject" }') client
  cat hub.pem >>"$root$installed/share/ca-certificates.crt"
  configure clients '[[target]]' 'name = "nats"' 'type = "nats"' 'url = "tls://hub.test:4222"' \
    '[[target]]' 'name = "mqtt"' 'type = "mqtt"' 'url = "mqtts://hub.test:8883"' \
    '[[target]]' 'name = "postgres"' 'type = "postgres"' "${sql[@]}" \
    '[[target]]' 'name = "mysql"' 'type = "mysql"' "${sql[@]}"
  cp -p "$root$home/clients/spool.key" "$root$home/clients/password"
  echo secret >"$root$home/clients/password"
  start run -c "$config"
  post bundled
  for client in 'https bundled' nats mqtt postgres mysql; do
    eventually served "$client" || fail "no login or message over TLS: $client"
  done
  stop
  echo "every client resolves hub.test and trusts the bundled store; MySQL's plugin loads"
}

# After the previous scenario, so the bundled store would accept the server.
host_store_wins() {
  local store=$root/etc/pki/tls/certs/ca-bundle.crt
  install -D -m 644 other.pem "$store"
  configure host
  start run -c "$config"
  post host
  eventually served https-aborted || fail "the client did not reject the server"
  if served 'https host'; then fail "the bundled store overrode the host's"; fi
  stop
  cp hub.pem "$store"
  start run -c "$config"
  eventually served 'https host' || fail "the host's store is not trusted"
  stop
  echo "the host's store replaces the bundled one"
}

# Only the connect(2) hook sees the connections that a budget is charged for.
budget_holds() {
  configure budget 'uplinks = ["metered"]' '[[uplink]]' 'name = "metered"' 'budget = "200kB/day"' 'gather = "1s"' \
    'trust_clock = true'
  start run -c "$config"
  head -c 40000 /dev/zero | tr '\0' a >reading
  for _ in {1..8}; do post @reading; done
  eventually budget_is_spent || fail "the budget was not charged: $(holdfast uplink list -c "$config")"
  # qemu-user passes on only four bytes of TCP_INFO, which has the byte counts.
  local command estimated
  for command in check status; do
    estimated=
    [[ $(holdfast "$command" -c "$config" 2>&1) != *"does not count"* ]] || estimated=yes
    [ "$estimated" = "${emulator:+yes}" ] || fail "$command is wrong about whether the traffic is estimated"
  done
  stop
  local arrived
  arrived=$(grep -c '^https a' servers.log)
  ((arrived >= 1 && arrived <= 4)) || fail "$arrived messages of 40 kB passed a budget of 200 kB"
  echo "a budget of 200 kB let $arrived of 8 messages of 40 kB pass"
}
budget_is_spent() {
  grep -q '^https a' servers.log && [[ $(holdfast status --json -c "$config") =~ \"wait\":\ ?\"budget\" ]]
}

table_finds_its_zone() {
  configure table '[[target]]' 'name = "db"' 'type = "postgres"' 'host = "hub.test"' 'database = "ops"' \
    'user = "holdfast"' '[[target.table]]' 'table = "readings"' 'columns = { at = "header:At" }' \
    'types = { at = "timestamptz" }' 'time_zone = "Europe/Berlin"'
  [[ $(holdfast preview a "$config" -H 'At: 2026-07-01 12:00' -c "$config") == *'at = 2026-07-01 10:00:00Z'* ]] ||
    fail "time_zone does not use the bundled zones"
}

# This converter needs a second library.
converters_are_bundled() {
  configure text '[[source]]' 'name = "text"' 'type = "directory"' "directory = \"$home/in\"" 'split = "lines"' \
    'encoding = "euc-jp"'
  [[ $(printf '\xc5\xec\xb5\xfe\n' | holdfast preview files.text --source text -c "$config") == *東京* ]] ||
    fail "encoding does not use the bundled converters"
}

# Kiritimati is 14 hours ahead, so the window is closed in UTC.
zones_are_bundled() {
  table_finds_its_zone
  local variables=("${variables[@]}" TZ=Pacific/Kiritimati) hour
  hour=$(($(date -u +%-H) + 14))
  configure zone 'uplinks = ["night"]' '[[uplink]]' 'name = "night"' 'trust_clock = true' \
    "$(printf 'hours = ["%02d:00-%02d:00"]' $(((hour - 1) % 24)) $(((hour + 2) % 24)))"
  start run -c "$config"
  post zone
  eventually served 'https zone' || fail "the hours do not follow TZ"
  stop
  echo "TZ works without the host's zones"
}

# Each planted library would load, since it is a copy of a bundled one.
host_libraries_stay_out() {
  mkdir -p "$root/usr/lib/ssl"
  for name in libnss_foreign.so.2 preloaded.so; do cp bundle/lib/libz.so.1 "$root/usr/lib/$name"; done
  echo 'hosts: foreign files dns' >"$root/etc/nsswitch.conf"
  echo /usr/lib/preloaded.so >"$root/etc/ld.so.preload"
  printf '%s\n' 'config_diagnostics = 1' 'openssl_conf = main' '[main]' 'providers = list' '[list]' 'fips = fips' \
    '[fips]' 'activate = 1' >"$root/usr/lib/ssl/openssl.cnf"
  [ -z "$(holdfast --version 2>&1 >/dev/null)" ] || fail "the loader prints an error at every start"
  configure foreign
  start run -c "$config"
  post foreign
  eventually served 'https foreign' || fail "the host's settings broke DNS or TLS"
  grep -q "$installed/lib/libc.so.6" "/proc/$service/maps" || fail "the bundled C library is not in use"
  if grep -E 'libnss_foreign|preloaded' "/proc/$service/maps"; then fail "a library of the host was loaded"; fi
  stop
  rm -r "$root/usr/lib" "$root"/etc/{nsswitch.conf,ld.so.preload}
  echo "the host's NSS modules, preloads and OpenSSL configuration are ignored"
}

# The commands of docs/guides/portable.md, with the image's default command and health check.
container_runs_and_is_healthy() {
  local command check status=0
  mapfile -t command < <(json image.json 'it["config"]["Cmd"]')
  mapfile -t check < <(json image.json 'it["config"]["Healthcheck"]["Test"][1:]')
  holdfast init . --to ./out --listen 0.0.0.0:8080 >/dev/null || fail "init failed"
  start "${command[@]}"
  printf 21.5 | holdfast send pump.7 >/dev/null || fail "send failed"
  eventually has_reading 21.5 || fail "the message did not arrive"
  env -i "${variables[@]}" "${enter[@]}" "${check[@]}" >/dev/null || fail "the health check fails"
  stop
  env -i "${variables[@]}" "${enter[@]}" "${check[@]}" >/dev/null || status=$?
  [ "$status" -eq 75 ] || fail "the health check of a stopped service gives $status"
  echo "the default command and the health check work"
}

web_demo() {
  env -i "${variables[@]}" "${enter[@]}" "${program[@]}" demo --web --messages 100 >service.log 2>&1 &
  local demo=$!
  eventually grep -q '^Status page' service.log || fail "the web demo did not start"
  curl -fsS -o /dev/null http://127.0.0.1:8480/live || fail "the demo's service is not live"
  { kill "$demo" && wait "$demo"; } || fail "the web demo failed"
  echo "the web demo works"
}

# These need the host's nats-server, so they run in this machine's root.
demos_with_a_server() {
  mkdir bin
  # shellcheck disable=SC2016  # the script expands the variables
  printf '#!/bin/sh\ntr "\\0" "\\n" </proc/$$/environ >%q\nexec %q "$@"\n' \
    "$PWD/environment" "$(command -v nats-server)" >bin/nats-server
  chmod +x bin/nats-server
  local given=("PATH=$PWD/bin:$PATH" OPENSSL_CONF=/mine) mode
  [ -z "$emulator" ] || unset 'given[1]'  # qemu-user keeps only one variable of each name
  for mode in --json --gateway; do
    env -i "${given[@]}" bundle/holdfast demo "$mode" --messages 200 >service.log 2>&1 || fail "demo $mode failed"
  done
  diff <(printf '%s\n' "${given[@]}") environment || fail "a child process did not get the user's environment"
  echo "the demos work, and their server gets the user's environment"
}

misplaced_launcher_says_why() {
  local output status=0
  cp bundle/holdfast copied
  output=$(./copied --version 2>&1) || status=$?
  [[ $status -eq 2 && $output == *'link to holdfast'* ]] || fail "a copied launcher gives $status and: $output"
}

[ -z "$emulator" ] || register_emulator
start_servers
for form in archive image; do
  echo "== $form"
  "use_$form"
  quick_start
  every_client_trusts_the_bundled_store
  host_store_wins
  budget_holds
  zones_are_bundled
  converters_are_bundled
  host_libraries_stay_out
  web_demo
done
container_runs_and_is_healthy
demos_with_a_server
misplaced_launcher_says_why
