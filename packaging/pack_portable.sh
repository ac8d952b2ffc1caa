#!/usr/bin/env bash
# Packs what a build directory holds: packaging/pack_portable.sh BUILD_DIR OUT_DIR.
# Prints the paths of the portable archive and of the container image. Equal builds give equal bytes.
set -euo pipefail
shopt -s inherit_errexit
build=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")/.."
. packaging/packages.sh
. packaging/release_build.sh
. packaging/portable/bundle.sh
. packaging/portable/image.sh

export LC_ALL=C
umask 022
[ -x "$build/holdfast" ] || die "cannot pack $build: it has no program. Run packaging/build_portable.sh."
version=$(build_setting "$build" CMAKE_PROJECT_VERSION)
arch=$(build_setting "$build" HOLDFAST_ARCH)
[ -n "$arch" ] || arch=$(dpkg --print-architecture)
name=holdfast-$version-linux-$arch
work=$(mktemp -d "$out/.packing.XXXXXX")
trap 'rm -rf "$work"' EXIT

make_bundle "$build" "$work/$name"
steady_tar -C "$work" "$name" | gzip -9n >"$work/$name.tar.gz"
make_image "$work/$name" "$version" "$arch" "$work/image" >"$work/$name.oci.tar"
mv "$work/$name".{tar.gz,oci.tar} "$out"
printf '%s\n' "$out/$name".{tar.gz,oci.tar}
