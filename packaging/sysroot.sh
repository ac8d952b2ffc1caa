# shellcheck shell=bash
# Unpacks the libraries of another architecture into the download cache, for cross-building and for qemu-user.
# They are not installed, because several -dev packages conflict with the machine's own. Source this after packages.sh.

# sysroot_directory ARCH
sysroot_directory() {
  local release
  release=$(os_release VERSION_CODENAME)
  echo "$(cache_dir)/sysroot/${release:-unknown}-$1"
}

# This machine's Debian sources, without third-party ones.
debian_sources() {
  local format
  # shellcheck disable=SC2016  # apt expands the placeholders
  format='deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $(REPO_URI) $(RELEASE) main'
  apt-get indextargets --format "$format" 'Origin: Debian' 'Identifier: Packages' 'Component: main' | sort -u
}

# sysroot_apt ARCH ARGUMENT...: apt-get as on an empty machine of that architecture, with package lists of its own.
sysroot_apt() {
  apt-get -qq -c "$(sysroot_directory "$1")/apt/apt.conf" "${@:2}"
}

# configure_sysroot_apt ARCH DIRECTORY
configure_sysroot_apt() {
  mkdir -p "$2/lists/partial" "$2/archives/partial"
  [ -n "$(debian_sources)" ] || apt_get update
  debian_sources >"$2/sources.list"
  [ -s "$2/sources.list" ] || die "cannot download the $1 libraries: apt has no Debian source. Add one and try again."
  : >"$2/status"
  cat >"$2/apt.conf" <<END
#clear APT::Architectures;
#clear APT::Update;
APT::Architecture "$1";
APT::Architectures { "$1"; };
APT::Install-Recommends "false";
Dir::Etc::SourceList "$2/sources.list";
Dir::Etc::SourceParts "-";
Dir::State "$2";
Dir::State::Lists "$2/lists";
Dir::State::Status "$2/status";
Dir::Cache "$2";
Dir::Cache::Archives "$2/archives";
END
}

# unpack_into_sysroot SYSROOT PACKAGE_FILE...
unpack_into_sysroot() {
  local root=$1 database=$1/var/lib/dpkg package file link
  mkdir -p "$root/usr/lib" "$root/DEBIAN" "$database/info"
  ln -s usr/lib "$root/lib"
  for package in "${@:2}"; do
    # --touch, so that existing build directories notice new headers.
    dpkg-deb --fsys-tarfile "$package" | tar -xvC "$root" --keep-directory-symlink --touch --no-same-owner \
      --exclude=./usr/share/{man,locale} --exclude=./{,usr/}{,s}bin |
      sed 's,^\.,,; s,/$,,; /^$/d' >"$database/info/$(dpkg-deb -f "$package" Package).list"
    # dpkg-shlibdeps derives the Depends field from these.
    dpkg-deb --control "$package" "$root/control"
    for file in symbols shlibs; do
      if [ -e "$root/control/$file" ]; then cat "$root/control/$file" >>"$root/DEBIAN/$file"; fi
    done
    # With the list above, this lets dpkg-query name a library's package, for the portable archive's licences.
    { cat "$root/control/control"; printf 'Status: install ok installed\n\n'; } >>"$database/status"
    rm -r "$root/control"
  done
  # An absolute link would lead to the build machine's files.
  find "$root" -type l -lname '/*' | while read -r link; do
    ln -sfnr "$root$(readlink "$link")" "$link"
  done
}

# prepare_sysroot ARCH: downloads only if the sysroot is missing or the list of libraries has changed.
prepare_sysroot() (
  local root packages
  root=$(sysroot_directory "$1")
  read -ra packages <<<"$(packages_for libraries) libstdc++6 libgtest-dev"
  mkdir -p "$(dirname "$root")"
  exec 9>"$root.lock"
  flock 9
  if [ "$(cat "$root/packages" 2>/dev/null)" = "${packages[*]}" ] && [ -e "$root/var/lib/dpkg/status" ]; then return; fi
  say "unpacking these $1 packages and their dependencies into $root: ${packages[*]}"
  rm -rf "$root"
  configure_sysroot_apt "$1" "$root/apt"
  { sysroot_apt "$1" update --error-on=any && sysroot_apt "$1" install --download-only "${packages[@]}"; } ||
    die "cannot download the $1 libraries; see apt's error above. The Debian mirror must carry $1."
  unpack_into_sysroot "$root" "$root"/apt/archives/*.deb
  rm "$root"/apt/archives/*.deb
  echo "${packages[*]}" >"$root/packages"
)
