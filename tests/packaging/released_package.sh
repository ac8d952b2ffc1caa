# shellcheck shell=bash
# Rebuilds the packages of earlier releases, to upgrade from them. Sourced.
#
# Real: everything in releases/, which is copied unchanged from release 0.1.1 (commit 1e0f4ca) and 0.2.0 (commit
# 557ddfe): the maintainer scripts, the conffile, the units and the user. So is the version, 0.1.0 for both.
# Not real: the program, which would take too long to compile, so the caller supplies one. The control file names no
# dependencies, and the documentation is left out. tests/fixtures covers the data that the old programs wrote.

releases_directory=$(realpath "$(dirname "${BASH_SOURCE[0]}")/releases")
# shellcheck disable=SC2034  # for the caller
releases=(0.1.1 0.2.0)

# pack_release RELEASE ARCHITECTURE PROGRAM FILE
pack_release() {
  local stage=$4.stage
  cp -r "$releases_directory/$1" "$stage"
  install -D "$3" "$stage/usr/bin/holdfast"
  printf '%s\n' 'Package: holdfast' 'Version: 0.1.0' "Architecture: $2" "Description: the packaging of release $1" \
    'Maintainer: holdfast maintainers <maintainers@holdfast.invalid>' >"$stage/DEBIAN/control"
  chmod -R u=rwX,go=rX,a-s "$stage"
  dpkg-deb --root-owner-group -Znone --build "$stage" "$4" >/dev/null
  rm -r "$stage"
}
