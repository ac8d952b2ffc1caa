# shellcheck shell=bash
# What holdfast needs from Debian, by purpose, and how it gets there. Sourced by the build and test scripts.
#
#     install_packages PURPOSE...    purposes: see packages_for
#
# Says what is missing before it installs it, asks nothing, removes nothing, and does nothing when nothing is missing.
# A service that a package brings along is neither started nor left enabled; what was there before is not touched.
# Works as root and with sudo, on Debian and its relatives. Elsewhere it lists what is needed.

# Every script that installs packages takes --no-install. The arguments are those of the script that sources this file.
without_installing="$0 --no-install${*:+ $*}"
os_release_file=/etc/os-release
[ -e "$os_release_file" ] || os_release_file=/usr/lib/os-release

say() { printf 'holdfast: %s\n' "$*"; }
die() { printf 'holdfast: %s\n' "$*" >&2; exit 1; }

# os_release FIELD: empty if the system does not set it.
os_release() (
  unset "$1"
  # shellcheck source=/dev/null
  [ ! -r "$os_release_file" ] || . "$os_release_file"
  echo "${!1:-}"
)

system_name() {
  local id version
  id=$(os_release ID) version=$(os_release VERSION_ID)
  echo "${id:-this system}${version:+ $version}"
}

is_debian_relative() {
  [[ " $(os_release ID) $(os_release ID_LIKE) " =~ \ (debian|ubuntu|raspbian)\  ]] && command -v apt-get >/dev/null
}

# What a package's version ends with, such as deb12 or ubuntu24.04. A later release of a distribution sorts higher.
release_suffix() {
  local id version
  id=$(os_release ID) version=$(os_release VERSION_ID)
  [ "$id" != debian ] || id=deb
  # Debian testing has only the name of the next release, and must sort just below it.
  case "$version/$(os_release VERSION_CODENAME)" in
    /trixie) version=13~testing ;;
    /forky) version=14~testing ;;
    /duke) version=15~testing ;;
    /?*) version=.$(os_release VERSION_CODENAME) ;;
  esac
  echo "${id:-linux}$version" | LC_ALL=C tr -cd 'A-Za-z0-9.~\n'
}

# Downloads that are shared between clones. Not under root's home: test servers that drop privileges must read them.
cache_dir() {
  if [ "$(id -u)" -eq 0 ]; then echo /var/cache/holdfast-tests; else echo "${XDG_CACHE_HOME:-$HOME/.cache}/holdfast-tests"; fi
}

as_root() {
  if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

# Compilers that run at once: one a core, and no more than memory carries (a gigabyte and a half each).
build_jobs() {
  local cores memory
  cores=${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}
  memory=$(awk '/^MemAvailable:/ { print int($2 / 1572864) }' /proc/meminfo)
  [ "$memory" -ge 1 ] || memory=1
  if [ "$cores" -lt "$memory" ]; then echo "$cores"; else echo "$memory"; fi
}

is_installed() {
  [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

# No pipe into grep -q: it would end apt-cache with SIGPIPE, which counts as a failure under pipefail.
is_available() {
  [[ $(apt-cache show "$1" 2>/dev/null) == Package:* ]]
}

# Boost by its version: Debian 12's unversioned packages are 1.74, which has no JSON, and exclude the 1.81 beside them.
boost_version() {
  local version
  for version in 1.81 1.83 1.88 1.90; do
    if is_installed "libboost$version-dev"; then echo "$version"; return; fi
  done
  for version in 1.81 1.83 1.88 1.90; do
    if is_available "libboost-json$version-dev"; then echo "$version"; return; fi
  done
}

# Debian 12 ships promtool in the package of the Prometheus server; later releases have a package for it.
promtool_package() {
  if is_installed promtool || is_available promtool; then echo promtool; else echo prometheus; fi
}

# The GNU name of an architecture that holdfast can be cross-built for. Fails for any other.
cross_triplet() {
  case "$1" in
    amd64) echo x86_64-linux-gnu ;;
    arm64) echo aarch64-linux-gnu ;;
    armhf) echo arm-linux-gnueabihf ;;
    *) return 1 ;;
  esac
}

packages_for() {
  local purpose boost
  for purpose in "$@"; do
    case "$purpose" in
      build) echo g++ cmake ninja-build pkg-config lowdown "$(packages_for libraries)" ;;
      cross-amd64 | cross-arm64 | cross-armhf)
        echo "g++-$(cross_triplet "${purpose#cross-}" | tr _ -)" cmake ninja-build pkg-config lowdown ;;
      libraries)
        boost=$(boost_version)
        echo "libboost${boost:-1.81}-dev" "libboost-json${boost:-1.81}-dev" \
          libnats-dev libsodium-dev libsqlite3-dev libsystemd-dev libcurl4-openssl-dev libpq-dev libmariadb-dev \
          zlib1g-dev libdeflate-dev libzstd-dev libfmt-dev libspdlog-dev libtomlplusplus-dev libcli11-dev \
          prometheus-cpp-dev libssl-dev libnghttp2-dev libprotozero-dev unixodbc-dev libcctz-dev libsnappy-dev \
          libutfcpp-dev ;;
      demo) echo nats-server curl ;;
      test-build) echo ccache lld libgtest-dev libmimalloc-dev patch ;;
      test)
        packages_for test-build
        echo nats-server nginx tinyproxy-bin postgresql pgbouncer mariadb-server-core mariadb-client-core \
          ca-certificates openssl systemd python3 xz-utils odbc-postgresql odbc-mariadb curl iproute2 zsh rsync \
          e2fsprogs btrfs-progs dosfstools exfat-fuse exfatprogs fusefat python3-grpcio python3-werkzeug \
          mosquitto mosquitto-clients python3-paho-mqtt python3-pyftpdlib bindfs tzdata socat rsyslog logrotate \
          groff-base jq strace python3-aiosmtpd
        if is_installed influxdb || is_available influxdb; then echo influxdb; fi ;;
      # For tests/extended_cases.txt.
      test-extended)
        echo swift-proxy swift-account swift-container swift-object libh2-java default-jdk-headless \
          chromium prometheus "$(promtool_package)" python3-influxdb sqlite3
        # Not every Debian release has these. The tests of a missing one are skipped.
        apt-cache show clickhouse-server victoria-metrics python3-influxdb-client 2>/dev/null |
          sed -n 's/^Package: //p' || true ;;
      pack-deb) echo dpkg-dev file ;;
      pack-portable) echo ca-certificates tzdata ;;
      # To test the package and the portable archives.
      deb) echo "$(packages_for pack-deb pack-portable)" fakeroot lintian umoci skopeo ;;
      lint) echo clang-format-19 shellcheck mypy ;; # versions format differently, and both releases have 19
      clang-tidy) echo clang-tidy-22 ;; # it skips system headers, which halves its time
      fuzz) echo clang-19 llvm-19 libclang-rt-19-dev ;; # Debian 12's default, Clang 14, cannot compile std::ranges
      bench) echo valgrind ;;
      emulate) echo qemu-user ;;
      powercut) echo qemu-system-x86 busybox-static cpio xz-utils e2fsprogs xfsprogs btrfs-progs ;;
      *) die "unknown package group '$purpose'; see packaging/packages.sh" ;;
    esac
  done
}

missing_packages() {
  local package
  for package in $(packages_for "$@" | tr ' ' '\n' | sort -u); do
    is_installed "$package" || echo "$package"
  done
}

# The oldest versions that holdfast has been built with: Debian's package, its version, and the software in it.
minimum_versions='
g++                   12      GCC
cmake                 3.25    CMake
libboost*-dev         1.81    Boost, with Boost.JSON
libcctz-dev           2.3     cctz
libcli11-dev          2.1     CLI11
libcurl4-openssl-dev  7.88    libcurl, built with OpenSSL
libdeflate-dev        1.14    libdeflate
libfmt-dev            9.1     fmt
libmariadb-dev        10.11   MariaDB, or Connector/C 3.3
libnats-dev           3.4     nats.c, built with TLS
libnghttp2-dev        1.52    nghttp2
libpq-dev             15      libpq
libprotozero-dev      1.7     protozero
libsnappy-dev         1.1.9   Snappy
libsodium-dev         1.0.18  libsodium
libspdlog-dev         1.10    spdlog, built with the same fmt
libsqlite3-dev        3.40    SQLite
libssl-dev            3.0     OpenSSL
libsystemd-dev        252     libsystemd
libtomlplusplus-dev   3.3     toml++
libutfcpp-dev         3.2     utfcpp, with its headers in utf8cpp/
libzstd-dev           1.5     zstd
lowdown               1.0     lowdown, only for the man pages
prometheus-cpp-dev    1.0     prometheus-cpp
unixodbc-dev          2.3.11  unixODBC, headers only
zlib1g-dev            1.2.13  zlib'

# requirement_of PACKAGE: its minimum version and the software's name, or nothing.
requirement_of() {
  local pattern version software
  while read -r pattern version software; do
    # shellcheck disable=SC2053  # a pattern
    if [[ $1 == $pattern ]]; then echo "$version $software"; fi
  done <<<"$minimum_versions"
}

# list_requirements PURPOSE...
list_requirements() {
  local package version software
  for package in $(packages_for "$@" | tr ' ' '\n' | sort -u); do
    read -r version software <<<"$(requirement_of "$package")"
    if [ -z "$version" ]; then echo "  $package"; else printf '  %-24s%s: %s or later\n' "$package" "$software" "$version"; fi
  done
}

# unusable_packages PURPOSE...: a line for each package that apt does not have, or has only in too old a version.
unusable_packages() {
  local packages policy package version minimum
  mapfile -t packages < <(packages_for "$@" | tr ' ' '\n' | sort -u)
  policy=$(LC_ALL=C apt-cache policy "${packages[@]}" 2>/dev/null)
  for package in "${packages[@]}"; do
    # The installed version counts, because install_packages does not upgrade.
    version=$(awk -v title="$package:" '/^[^ ]/ { here = $1 == title }
      here && /^  (Installed|Candidate):/ && $2 != "(none)" { sub(/^[0-9]+:/, "", $2); print $2; exit }' <<<"$policy")
    read -r minimum _ <<<"$(requirement_of "$package")"
    if [ -z "$version" ]; then
      # Another package may provide it.
      apt-get --simulate install "$package" >/dev/null 2>&1 || echo "  $package is not available"
    elif [ -n "$minimum" ] && dpkg --compare-versions "$version" lt "$minimum~"; then
      echo "  $package is $version, but $minimum or later is needed"
    fi
  done
}

# require_apt PURPOSE...
require_apt() {
  is_debian_relative ||
    die "cannot install packages on $(system_name), which is not Debian or a relative of it." \
      "Install the equivalents of these Debian packages:"$'\n'"$(list_requirements "$@")"$'\n'"Then run: $without_installing"
}

# Needs no package lists, which an old release may no longer be able to update. Other relatives of Debian are judged by
# require_usable_packages.
require_recent_release() {
  local version oldest
  version=$(os_release VERSION_ID)
  case "$(os_release ID)" in
    debian | raspbian) oldest=12 ;;
    ubuntu) oldest=24 ;;
    *) return 0 ;;
  esac
  [[ $version =~ ^[0-9]+ ]] && [ "${BASH_REMATCH[0]}" -lt "$oldest" ] || return 0
  die "$(system_name) is too old to build holdfast, so nothing was installed." \
    "Use Debian 12, Raspberry Pi OS 12, Ubuntu 24.04 or later," \
    "or build the portable archive there and run it here: see docs/guides/portable.md." \
    "If you have installed a newer compiler and libraries yourself, run: $without_installing"
}

# require_usable_packages PURPOSE...
require_usable_packages() {
  local unusable
  unusable=$(unusable_packages "$@")
  [ -z "$unusable" ] ||
    die "$(system_name) lacks packages that holdfast needs:"$'\n'"$unusable"$'\n'"The release may be too old." \
      "Nothing was installed. Check apt's sources (Ubuntu needs universe)," \
      "or build the portable archive on Debian 12 or later: see docs/guides/portable.md." \
      "If you install them another way, run: $without_installing"
}

installed_packages() {
  # shellcheck disable=SC2016  # the dollar is dpkg-query's
  dpkg-query -W -f '${db:Status-Status} ${Package}\n' | sed -n 's/^installed //p' | sort -u
}

enabled_units() {
  find /etc/systemd/system -type l 2>/dev/null | sort
}

# Debian starts what it installs unless a policy file denies it. One that is there already is somebody's decision: it stays.
policy_file=/usr/sbin/policy-rc.d
policy_mark='# holdfast: nothing starts while its packages are installed; safe to remove'

deny_service_starts() {
  if [ -e "$policy_file" ] && ! grep -qxF "$policy_mark" "$policy_file"; then return; fi
  printf '#!/bin/sh\n%s\nexit 101\n' "$policy_mark" | as_root tee "$policy_file" >/dev/null
  as_root chmod 755 "$policy_file"
}

allow_service_starts() {
  if [ -e "$policy_file" ] && grep -qxF "$policy_mark" "$policy_file"; then as_root rm -f "$policy_file"; fi
}

# withdraw_services ENABLED_BEFORE PACKAGE...: of packages that were not here before, whatever unit got enabled or started is taken
# back. systemd's own units are the machine's, not a service.
withdraw_services() {
  local enabled_before=$1 package unit link
  shift
  for package in "$@"; do
    case "$package" in systemd | systemd-* | udev | dbus) continue ;; esac
    for unit in $(dpkg -L "$package" | sed -nE 's,^(/usr)?/lib/systemd/system/([^/]+\.(service|socket|timer|path))$,\2,p'); do
      link=$(comm -13 <(echo "$enabled_before") <(enabled_units) | grep "/$unit\$" || true)
      if [ -n "$link" ]; then
        as_root env DPKG_MAINTSCRIPT_PACKAGE="$package" deb-systemd-helper disable "$unit"
        say "disabled $unit, which was installed by $package"
      fi
      if [ -d /run/systemd/system ] && systemctl is-active --quiet "$unit"; then as_root systemctl stop "$unit"; fi
    done
  done
}

apt_get() {
  as_root env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 "$@"
}

install_packages() {
  local missing packages_before enabled_before new
  require_apt "$@"
  if [ -z "$(missing_packages "$@")" ]; then
    say "all required packages are already installed"
    return
  fi
  if [ "$(id -u)" -ne 0 ] && ! command -v sudo >/dev/null; then
    die "cannot install the missing packages without root; run as root or install sudo"
  fi
  apt_get update
  require_usable_packages "$@"
  mapfile -t missing < <(missing_packages "$@")
  say "installing these packages and their dependencies: ${missing[*]}"
  packages_before=$(installed_packages)
  enabled_before=$(enabled_units)
  trap allow_service_starts EXIT
  deny_service_starts
  apt_get install --no-install-recommends --no-remove -o Dpkg::Options::=--force-confold "${missing[@]}" ||
    die "apt-get install failed; see its error above. If it needs to remove libboost packages," \
      "a conflicting version of libboost*-dev is installed: remove that version, or build in a container." \
      "Likewise, Debian's cross compilers conflict with gcc-multilib."
  mapfile -t new < <(comm -13 <(echo "$packages_before") <(installed_packages))
  withdraw_services "$enabled_before" "${new[@]}"
  allow_service_starts
  trap - EXIT
}
