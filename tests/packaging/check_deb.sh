#!/usr/bin/env bash
# The Debian package of a build directory: equal twice, clean by lintian, complete, and harmless to records and keys when it goes.
#     check_deb.sh BUILD_DIR       77 = skipped
set -euo pipefail
build=$1
tree=$(realpath "$(dirname "$0")/../..")
# Debian keeps what only root needs in sbin.
export PATH="$PATH:/usr/sbin:/sbin"
# shellcheck source=packaging/packages.sh
. "$tree/packaging/packages.sh"
# shellcheck source=tests/packaging/released_package.sh
. "$tree/tests/packaging/released_package.sh"

fail() { echo "FAIL: $*"; exit 1; }
skip() { echo "SKIP: deb: $*"; exit 77; }
for tool in cpack dpkg-deb dpkg-shlibdeps dpkg-parsechangelog; do
  command -v "$tool" >/dev/null || skip "$tool is not installed (packages cmake, dpkg-dev)"
done

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

equal_twice() {
  deb=$("$tree/packaging/pack_deb.sh" "$build" "$scratch/first") || fail "the package was not built"
  local again
  again=$("$tree/packaging/pack_deb.sh" "$build" "$scratch/second") || fail "the package was not built a second time"
  cmp "$deb" "$again" || fail "two packages of one build differ"
  echo "built twice, equal: $(basename "$deb"), $(stat -c %s "$deb") bytes"
}

clean_by_lintian() {
  if ! command -v lintian >/dev/null; then echo "SKIP: deb: lintian is not installed"; return; fi
  local words
  words=$(lintian --allow-root --fail-on error,warning "$deb" 2>&1) || fail "lintian: $words"
  echo "lintian has neither errors nor warnings"
}

complete() {
  local wanted
  dpkg-deb -c "$deb" >"$scratch/contents"
  while read -r wanted; do
    grep -q "^$wanted\$" "$scratch/contents" || fail "the package has no line '$wanted'"
  done <<'LINES'
-rwxr-xr-x root/root .* ./usr/bin/holdfast
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-gateway.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-first-boot.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-carry@.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-serial@.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-sync.service
-rw-r--r-- root/root .* ./usr/lib/systemd/system/holdfast-sync.timer
-rw-r--r-- root/root .* ./usr/share/holdfast/90-holdfast-carry.rules
-rw-r--r-- root/root .* ./usr/lib/sysusers.d/holdfast.conf
drwxr-xr-x root/root .* ./etc/holdfast/
-rw-r--r-- root/root .* ./usr/share/holdfast/holdfast.toml
-rw-r--r-- root/root .* ./usr/share/holdfast/reference.toml
-rwxr-xr-x root/root .* ./usr/libexec/holdfast/checked-restart
-rw-r--r-- root/root .* ./usr/share/man/man1/holdfast.1.gz
-rw-r--r-- root/root .* ./usr/share/man/man5/holdfast.toml.5.gz
-rw-r--r-- root/root .* ./usr/share/man/man5/holdfast-json.5.gz
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/copyright
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/docs/reference/targets/nats.md
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/changelog.gz
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/docs/images/status-page.png
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/packaging/prometheus/holdfast.rules.yml
-rw-r--r-- root/root .* ./usr/share/doc/holdfast/packaging/prometheus/holdfast-gateway.rules.yml
-rw-r--r-- root/root .* ./usr/share/bash-completion/completions/holdfast
-rw-r--r-- root/root .* ./usr/share/zsh/vendor-completions/_holdfast
LINES
  dpkg-deb -x "$deb" "$scratch/files"
  diff -r --exclude='.*' --exclude='*~' "$tree/docs" "$scratch/files/usr/share/doc/holdfast/docs" || fail "the packaged manual differs from docs/"
  if grep -vE ' \./(usr|etc)/' "$scratch/contents" | grep .; then fail "the package has something outside /usr and /etc"; fi
  if grep '^[^d].* \./etc/' "$scratch/contents"; then fail "an upgrade would replace a file in /etc, or ask about it"; fi
  if grep -E '^\[\[' "$scratch/files/usr/share/holdfast/holdfast.toml"; then fail "the first configuration has an active placeholder"; fi
  local depends
  depends=$(dpkg-deb -f "$deb" Depends)
  for wanted in libcctz2 libmariadb3 libnats libpq5 libsodium23 libsqlite3-0 libsystemd0 systemd-sysusers tzdata; do
    [[ "$depends" == *"$wanted"* ]] || fail "Depends does not name $wanted: $depends"
  done
  local version
  version=$(dpkg-parsechangelog -l "$tree/packaging/debian/changelog" -S Version)+$(release_suffix)
  [ "$(dpkg-deb -f "$deb" Version)" = "$version" ] ||
    fail "the version is not $version; packaging/debian/changelog and CMakeLists.txt must agree"
  [[ $deb == */holdfast_"$version"_*.deb ]] || fail "the file name lacks the version $version"
  echo "complete; depends on $depends"
}

program_matches_architecture() {
  local arch expected description
  arch=$(dpkg-deb -f "$deb" Architecture)
  case "$arch" in
    amd64) expected='64-bit*x86-64' ;;
    arm64) expected='64-bit*aarch64' ;;
    armhf) expected='32-bit*ld-linux-armhf' ;;
    *) expected=ELF ;;
  esac
  description=$(file -b "$scratch/files/usr/bin/holdfast")
  # shellcheck disable=SC2053  # a pattern
  [[ $description == *$expected*', stripped' ]] || fail "the program is not a stripped $arch program: $description"
  if readelf -d "$scratch/files/usr/bin/holdfast" | grep -E 'RPATH|RUNPATH'; then fail "the program has a library search path"; fi
  echo "the program is for $arch, and stripped"
}

# plan STATUS_FILE PACKAGE...: what apt would do on a system with that dpkg status.
plan() {
  apt-get --simulate --no-install-recommends -o Dir::State::status="$1" -o Dir::State::extended_states=/dev/null \
    -o Dir::Cache::pkgcache= install "${@:2}" >"$scratch/plan" 2>&1 || fail "apt cannot install ${*:2}: $(cat "$scratch/plan")"
}

# systemd conflicts with systemd-standalone-sysusers, which is the first alternative in Depends.
systemd_is_neither_added_nor_removed() {
  [ "$(dpkg-deb -f "$deb" Architecture)" = "$(dpkg --print-architecture)" ] || return 0
  if ! is_installed systemd || ! is_available systemd-standalone-sysusers; then
    echo "SKIP: deb: apt's choice of systemd-sysusers needs systemd and apt's package lists"
    return
  fi
  plan /var/lib/dpkg/status "$deb"
  if grep -E '^Remv|^Inst systemd-standalone' "$scratch/plan"; then fail "apt would replace systemd"; fi
  : >"$scratch/no_packages"
  plan "$scratch/no_packages" "$deb"
  if grep '^Inst systemd ' "$scratch/plan"; then fail "a container would get systemd"; fi
  # As when an image is built in one step.
  plan "$scratch/no_packages" "$deb" systemd-sysv
  grep -q '^Inst systemd ' "$scratch/plan" || fail "a new system that asks for systemd would not get it"
  echo "apt keeps an installed systemd, and installs it only on request"
}

# Each shell loads the packaged file as it does at the first Tab, and completes `holdfast quar`.
# shellcheck disable=SC2016  # the inner shells expand the variables
completion_works() {
  [ "$(dpkg-deb -f "$deb" Architecture)" = "$(dpkg --print-architecture)" ] || return 0
  local usr=$scratch/files/usr offered
  offered=$(PATH="$usr/bin:$PATH" bash -c '. "$1"; read -r _ _ handler _ < <(complete -p holdfast)
    COMP_WORDS=(holdfast quar) COMP_CWORD=1; "$handler" holdfast quar holdfast; echo "${COMPREPLY[*]}"' \
    bash "$usr/share/bash-completion/completions/holdfast") || fail "the bash completion did not load"
  [ "$offered" = quarantine ] || fail "bash completes 'quar' to '$offered'"
  if ! command -v zsh >/dev/null; then echo "SKIP: deb: zsh is not installed"; return; fi
  # _describe works only inside the line editor, so it is replaced by a function that prints the candidates.
  offered=$(PATH="$usr/bin:$PATH" zsh -fc 'fpath=($1 $fpath); autoload compinit; compinit -uD
    _describe() { print -r -- ${(P)2} }; words=(holdfast quar) CURRENT=2; $_comps[holdfast]' \
    zsh "$usr/share/zsh/vendor-completions") || fail "the zsh completion did not load"
  [[ $offered == quarantine:* ]] || fail "zsh completes 'quar' to '$offered'"
  echo "bash and zsh complete commands"
}

# The scripts respect DPKG_ROOT, so the whole life of the package can pass in a directory.
# Without input, a question is an error, even if this machine's dpkg.cfg has an answer.
try_dpkg() {
  "${root[@]}" env LC_ALL=C dpkg --root="$scratch/root" --log=/dev/null --force-not-root --force-script-chrootless --force-depends,architecture \
    --refuse-confold,confnew,confdef "$@" </dev/null >>"$scratch/dpkg.log" 2>&1
}
as_dpkg() { try_dpkg "$@" || fail "dpkg $*: $(cat "$scratch/dpkg.log")"; }

box=$scratch/root
config=$box/etc/holdfast/holdfast.toml
template=$tree/packaging/debian/holdfast.toml

can_install() {
  if [ "$(id -u)" -eq 0 ]; then root=(env); else root=(fakeroot); fi
  command -v "${root[0]}" >/dev/null || { echo "SKIP: deb: installing into a scratch root takes root, or fakeroot"; return 1; }
  command -v systemd-sysusers >/dev/null || { echo "SKIP: deb: systemd-sysusers is not installed"; return 1; }
}

new_root() {
  rm -rf "$box" "$scratch/dpkg.log"
  mkdir -p "$box/var/lib/dpkg" "$box/etc"
  : >"$box/var/lib/dpkg/status"
  echo 'root:x:0:0::/root:/bin/sh' >"$box/etc/passwd"
  echo 'root:x:0:' >"$box/etc/group"
}

lives_and_goes() {
  local hooks=$box/etc/needrestart/restart.d
  new_root
  mkdir -p "$hooks"
  echo own >"$hooks/holdfast-gateway.service"
  as_dpkg -i "$deb"
  cmp "$template" "$config" || fail "the first installation wrote no configuration"
  [ -f "$box$(readlink "$hooks/holdfast.service")" ] || fail "needrestart has no hook"
  grep -q '^holdfast:' "$box/etc/passwd" || fail "the package made no user"
  grep -q 'neither enabled nor started' "$scratch/dpkg.log" || fail "the first installation does not say what is left to do"
  [ ! -e "$box/etc/systemd/system/multi-user.target.wants/holdfast.service" ] || fail "the service was enabled"
  timer=$box/etc/systemd/system/timers.target.wants/holdfast-sync.timer
  [ ! -L "$timer" ] || fail "the sync timer was enabled"
  mkdir -p "${timer%/*}"
  ln -s /usr/lib/systemd/system/holdfast-sync.timer "$timer"

  mkdir -p "$box/var/lib/holdfast/spool/records" "$box/etc/systemd/system/multi-user.target.wants"
  echo record >"$box/var/lib/holdfast/spool/records/kept"
  echo key >"$box/etc/holdfast/spool.key"
  echo '# an operator was here' >>"$box/etc/holdfast/holdfast.toml"
  ln -s /usr/lib/systemd/system/holdfast.service "$box/etc/systemd/system/multi-user.target.wants/holdfast.service"

  : >"$scratch/dpkg.log"
  as_dpkg -i "$deb"
  grep -q 'neither enabled' "$scratch/dpkg.log" && fail "an upgrade speaks as if it were the first installation"
  grep -q 'an operator was here' "$box/etc/holdfast/holdfast.toml" || fail "an upgrade replaced the configuration"
  [[ -e $config.has-state && -e $box/var/lib/holdfast/in-use ]] || fail "an upgrade did not mark the state"

  as_dpkg --remove holdfast
  [ ! -e "$box/usr/bin/holdfast" ] || fail "removal left the program"
  [ -e "$box/etc/holdfast/holdfast.toml" ] || fail "removal took the configuration"
  left_alone removal
  [ ! -L "$hooks/holdfast.service" ] || fail "removal left needrestart's hook"
  [ "$(cat "$hooks/holdfast-gateway.service")" = own ] || fail "the operator's own hook was changed"
  as_dpkg -i "$deb"
  grep -q 'an operator was here' "$config" || fail "installing again replaced the configuration"
  as_dpkg --purge holdfast
  [ ! -e "$box/etc/holdfast/holdfast.toml" ] || fail "purge left the configuration"
  [ ! -e "$config.has-state" ] || fail "purge left the marker"
  [ ! -L "$box/etc/systemd/system/multi-user.target.wants/holdfast.service" ] || fail "purge left the service enabled"
  [ ! -L "$timer" ] || fail "purge left the sync timer enabled"
  left_alone purge
  grep -q 'var/lib/holdfast was left' "$scratch/dpkg.log" || fail "nobody was told that the spool was left"
  echo "installed, upgraded, removed and purged in a scratch root: spool and key were left alone"
}

etc_holdfast() { (cd "$box/etc/holdfast" && find . -mindepth 1 -printf '%p %y %m %l\n' -type f -exec cat {} \;); }

# What an operator may have done to an old installation.
edit_files() { echo '# an operator was here' | tee -a "$config" >"$box/etc/holdfast/gateway.toml" && chmod 0640 "$config"; }
delete_file() { rm "$config"; }
link_file() { mv "$config" "$box/etc/holdfast/fleet.toml" && ln -s fleet.toml "$config"; }
edit_and_remove_package() { edit_files && as_dpkg --remove holdfast; }

# Only files are examined here. upgrade_story.sh does the same with running services.
upgrades_from_releases() {
  local release change before
  for release in "${releases[@]}"; do
    pack_release "$release" "$(dpkg-deb -f "$deb" Architecture)" /dev/null "$scratch/$release.deb"
    new_root
    as_dpkg -i "$scratch/$release.deb"
    as_dpkg -i "$deb"
    cmp "$template" "$config" || fail "the unedited example of $release was kept"
    as_dpkg --purge holdfast
    [ ! -e "$box/etc/holdfast" ] || fail "purge after an upgrade from $release left: $(ls -A "$box/etc/holdfast")"
    for change in edit_files delete_file link_file edit_and_remove_package; do
      new_root
      as_dpkg -i "$scratch/$release.deb"
      "$change"
      before=$(etc_holdfast)
      as_dpkg -i "$deb"
      [ "$(etc_holdfast)" = "$before" ] || fail "the upgrade from $release changed /etc/holdfast after $change"
    done
  done
  echo "upgraded from ${releases[*]} without a question: only an unedited example was replaced"
}

# It also shows that try_dpkg notices a question.
repairs_upgrade_that_stopped_at_question() {
  new_root
  as_dpkg -i "$scratch/0.1.1.deb"
  edit_files
  cp "$config" "$scratch/edited"
  if try_dpkg -i "$scratch/0.2.0.deb"; then fail "the upgrade between the old releases asked nothing"; fi
  grep -q 'conffile prompt' "$scratch/dpkg.log" || fail "the old upgrade failed otherwise: $(cat "$scratch/dpkg.log")"
  as_dpkg -i "$deb"
  cmp "$scratch/edited" "$config" || fail "the upgrade of a half-installed package changed the configuration"
  echo "upgraded a package that had stopped at the conffile prompt"
}

left_alone() {
  [ "$(cat "$scratch/root/var/lib/holdfast/spool/records/kept")" = record ] || fail "$1 touched the spool"
  [ "$(cat "$scratch/root/etc/holdfast/spool.key")" = key ] || fail "$1 touched the key"
}

equal_twice
clean_by_lintian
complete
program_matches_architecture
systemd_is_neither_added_nor_removed
completion_works
if can_install; then
  lives_and_goes
  upgrades_from_releases
  repairs_upgrade_that_stopped_at_question
fi
