# shellcheck shell=bash
# The steps that the build_ and pack_ scripts share. Source this from the root of the tree, after packages.sh.
. packaging/sysroot.sh

# read_build_options ARGUMENT...: sets `arch` and `install`.
read_build_options() {
  arch=
  install=yes
  while [ $# -gt 0 ]; do
    case "$1" in
      --no-install) install=no ;;
      --arch=?*) arch=${1#*=} ;;
      --arch)
        [ $# -ge 2 ] || die "--arch needs a value: amd64, arm64 or armhf"
        arch=$2
        shift ;;
      -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "packaging/${0##*/}"; exit 0 ;;
      *) die "unknown argument '$1'; see packaging/${0##*/} --help" ;;
    esac
    shift
  done
  # The names that `uname -m` prints.
  case "$arch" in
    aarch64) arch=arm64 ;;
    armv7 | armv7l) arch=armhf ;;
    x86_64) arch=amd64 ;;
  esac
}

# Packing reads dpkg's database, so other distributions cannot do it even with --no-install.
require_dpkg() {
  if is_debian_relative || { [ "$install" = no ] && command -v dpkg >/dev/null; }; then return; fi
  local command='cmake --preset release -DHOLDFAST_TESTS=OFF && cmake --build build/release' needed
  needed=$(list_requirements build)
  die "packaging/${0##*/} needs Debian or a relative of it, not $(system_name); a container is enough." \
    "To build only the program here, install the equivalents of these packages:"$'\n'"$needed"$'\n'"Then run: $command"
}

# build_release PURPOSE ARGUMENT...: builds as the script's arguments say, and sets `build` to the directory. PURPOSE
# names the packages that packing needs. The package and the portable archives share the directory, so either reuses it.
build_release() {
  local purpose=$1 arch install native triplet options
  read_build_options "${@:2}"
  require_dpkg
  native=$(dpkg --print-architecture)
  read -ra options <<<"${HOLDFAST_CMAKE_ARGS:-}"
  if [ "${arch:-$native}" = "$native" ]; then
    build=build/deb
    [ "$install" = no ] || install_packages build "$purpose" >&2
  else
    build=build/deb-$arch
    triplet=$(cross_triplet "$arch") ||
      die "cannot build for '$arch': --arch takes amd64, arm64, armhf or this machine's architecture"
    [ "$(os_release ID)" = debian ] ||
      die "cannot build for $arch on $(system_name): cross-building takes its libraries from Debian's mirrors." \
        "Build on an $arch machine, or on Debian; a container is enough."
    [ "$install" = no ] || install_packages "cross-$arch" "$purpose" >&2
    command -v "$triplet-g++" >/dev/null ||
      die "cannot build for $arch: $triplet-g++ is missing. Install g++-${triplet//_/-}, or omit --no-install."
    prepare_sysroot "$arch" >&2
    options+=("-DCMAKE_TOOLCHAIN_FILE=$PWD/cmake/debian_cross.cmake" "-DCMAKE_SYSROOT=$(sysroot_directory "$arch")"
      "-DHOLDFAST_ARCH=$arch" "-DHOLDFAST_TRIPLET=$triplet")
  fi
  if command -v ccache >/dev/null; then export CMAKE_CXX_COMPILER_LAUNCHER=ccache; fi

  cmake --preset release -B "$build" -DHOLDFAST_TESTS=OFF --no-warn-unused-cli "${options[@]}" >/dev/null
  cmake --build "$build" -j "$(build_jobs)" >&2
}

# build_setting BUILD_DIR NAME: a value from CMake's cache, or nothing.
build_setting() {
  sed -n "s/^$2:[A-Z]*=//p" "$1/CMakeCache.txt"
}

# The time of the release, which every packed file gets.
release_time() {
  date -d "$(sed -n '/^ -- /{s/.*>  //p;q}' packaging/debian/changelog)" +%s
}

# steady_tar ARGUMENT...: writes an archive that depends only on the names, modes and contents of the files.
steady_tar() {
  tar --create --format=gnu --sort=name --mtime="@$(release_time)" --numeric-owner --owner=0 --group=0 "$@"
}
