# shellcheck shell=bash
# Assembles the directory of the portable archive. Source this from the root of the tree, after release_build.sh.
#
#     holdfast               launcher.c
#     lib/holdfast           the dynamic loader
#     lib/holdfast.bin       the program, unchanged but stripped
#     lib/*.so*              its libraries, those that they open at run time, and library_filter.c
#     lib/gconv-modules      the names of iconv's converters, which are among those libraries
#     share/                 CA certificates, time zones, manual pages and the reference configuration
#     licenses/              a text for each source package that the files come from
#
# The functions below make_bundle use its variables `bundle`, `sysroot` (empty in a native build), `tools` (the prefix
# of the compiler and binutils), `multiarch` and `origins` (the files copied from the sysroot).

# glibc opens these by name. Its `files` and `dns` modules are built in.
runtime_libraries=(libgcc_s.so.1 libnss_compat.so.2)

# make_bundle BUILD_DIR DIRECTORY
make_bundle() {
  local bundle=$2 sysroot tools multiarch origins=() loader library
  sysroot=$(build_setting "$1" CMAKE_SYSROOT)
  tools=$(build_setting "$1" HOLDFAST_TRIPLET)
  tools=${tools:+$tools-}
  multiarch=$("${tools}gcc" -print-multiarch)
  mkdir -p "$bundle"/{lib,share,licenses}

  "${tools}strip" -o "$bundle/lib/holdfast.bin" "$1/holdfast"
  loader=$("${tools}readelf" -l "$1/holdfast" | sed -n 's,.*program interpreter: .*/\(.*\)]$,\1,p')
  copy_library "$loader"
  copy_needed_libraries "$bundle/lib/holdfast.bin"
  for library in "${runtime_libraries[@]}"; do copy_library "$library"; done
  # MySQL's default login, caching_sha2_password, is among these.
  for library in "$sysroot/usr/lib/$multiarch"/libmariadb3/plugin/*.so; do
    if [ -e "$library" ]; then copy_library "libmariadb3/plugin/${library##*/}"; fi
  done
  copy_converters
  mv "$bundle/lib/$loader" "$bundle/lib/holdfast"
  compile_launcher
  chmod 644 "$bundle"/lib/*
  chmod 755 "$bundle/holdfast" "$bundle/lib/holdfast"
  copy_data
  copy_licences
}

# copy_library NAME: with the libraries that it needs. ldd would not work in a cross build.
copy_library() {
  local directory
  [ ! -e "$bundle/lib/${1##*/}" ] || return 0
  for directory in "$sysroot"{/usr,}/lib{"/$multiarch",}; do
    [ -e "$directory/$1" ] || continue
    cp -L "$directory/$1" "$bundle/lib/"
    origins+=("$(realpath "$directory/$1")")
    copy_needed_libraries "$directory/$1"
    return
  done
  die "cannot pack $1: it is not in $sysroot/usr/lib/$multiarch. Build with the distribution's libraries."
}

# The common ones, for the key `encoding`; all would add 2 MB. They need only the C library and each other.
copy_converters() {
  local directory=$sysroot/usr/lib/$multiarch/gconv
  cp "$directory"/{ISO8859-*,CP125?,CP737,CP775,IBM437,IBM85[0258],IBM866,IBM874,TIS-620,KOI8-[RU],MACINTOSH,UTF-16}.so \
    "$directory"/{SJIS,CP932,EUC-JP,EUC-CN,GBK,GB18030,BIG5,EUC-KR,UHC,libJIS,libGB,libKSC}.so "$bundle/lib/"
  cat "$directory/gconv-modules" "$directory"/gconv-modules.d/*.conf >"$bundle/lib/gconv-modules"
}

copy_needed_libraries() {
  local needed library
  needed=$("${tools}readelf" -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)]$/\1/p')
  for library in $needed; do copy_library "$library"; done
}

compile_launcher() {
  local compile=("${tools}gcc" -std=c11 -Os -s -Wall -Wextra -Wconversion -D_FILE_OFFSET_BITS=64 '-Wl,-z,relro,-z,now')
  "${compile[@]}" -static -o "$bundle/holdfast" packaging/portable/launcher.c
  "${compile[@]}" -shared -fPIC -nostdlib -ffreestanding -fno-stack-protector -fno-asynchronous-unwind-tables \
    -Wl,--no-undefined -o "$bundle/lib/library_filter.so" packaging/portable/library_filter.c
}

# These files are the same on every architecture, so they come from the build machine.
copy_data() {
  local package
  for package in $(packages_for pack-portable); do
    is_installed "$package" || die "cannot pack the portable archive: install the package $package"
  done
  # Not /etc/ssl/certs, which may include the build machine's private authorities.
  awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$bundle/share/ca-certificates.crt"
  mkdir "$bundle/share/zoneinfo"
  tar -cC /usr/share/zoneinfo --exclude=./{localtime,posix,right} . | tar -xC "$bundle/share/zoneinfo" --no-same-owner
  packaging/man/build.sh "$bundle/share/man/man5"
  mkdir "$bundle/share/man/man1"
  mv "$bundle"/share/man/man5/*.1 "$bundle/share/man/man1"
  install -m 644 packaging/reference.toml "$bundle/share"
  install -m 644 docs/guides/portable.md "$bundle/README.md"
}

# The packages that `origins` belong to. dpkg may know a file in /usr/lib by its name in /lib.
packages_of_origins() {
  local files=("${origins[@]#"$(realpath "$sysroot/")"}") owners file
  files=("${files[@]#/}")
  files=("${files[@]#usr/}")
  owners=$(dpkg-query --admindir="$sysroot/var/lib/dpkg" -S "${files[@]/#//}" "${files[@]/#//usr/}" 2>/dev/null) || true
  for file in "${files[@]}"; do
    awk -v file="/$file" 'NF == 2 && ($2 == file || $2 == "/usr" file) { sub(/:$/, "", $1); print $1; found = 1 }
      END { exit !found }' <<<"$owners" ||
      die "cannot find the licence of /usr/$file: it belongs to no package. Build with the distribution's libraries."
  done
}

# copy_licences_of ROOT PACKAGE...: one text for each source package. Prints the lines of SOURCES.
copy_licences_of() {
  local sources package source version text
  # shellcheck disable=SC2016  # dpkg-query expands the fields
  sources=$(dpkg-query --admindir="$1/var/lib/dpkg" -W -f '${Package} ${source:Package} ${source:Version}\n' "${@:2}")
  while read -r package source version; do
    text=$1/usr/share/doc/$package/copyright
    [ -e "$text" ] ||
      die "cannot pack the licence of $package: $text is missing. Let dpkg install it, and reinstall the package."
    install -m 644 "$text" "$bundle/licenses/$source.txt"
    echo "$source=$version"
  done <<<"$sources"
}

copy_licences() {
  local packages package
  packages=$(packages_of_origins)
  # Code from their headers is in the program.
  for package in $(packages_for libraries); do
    if [ -e "$sysroot/usr/share/doc/$package/copyright" ]; then packages+=" $package"; fi
  done
  echo "# Source packages of $(system_name). \`apt-get source LINE\` downloads one." >"$bundle/licenses/SOURCES"
  # shellcheck disable=SC2046,SC2086  # lists of words
  { copy_licences_of "$sysroot" $packages; copy_licences_of '' $(packages_for pack-portable); } |
    sort -u >>"$bundle/licenses/SOURCES"
  # Debian's texts refer to these.
  cp -r /usr/share/common-licenses "$bundle/licenses/"
  install -m 644 LICENSE "$bundle/licenses/holdfast.txt"
}
