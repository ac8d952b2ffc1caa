# shellcheck shell=bash
# Downloads servers that this Debian release does not package into the cache. Nothing is installed on the system.
# Source it after packaging/packages.sh. Each function prints the directory that holds the unpacked files.

# The Debian mirror that this machine already uses.
debian_mirror() {
  # shellcheck disable=SC2016  # apt expands the placeholder
  apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Identifier: Packages' | sed -n 1p
}

# unpack_from_debian SUITE PACKAGE...: apt verifies the signatures, using package lists of its own.
unpack_from_debian() {
  local suite=$1 directory package
  shift
  directory=$(cache_dir)/interop/$suite-$1
  if [ ! -e "$directory/done" ]; then
    rm -rf "$directory"
    mkdir -p "$directory/apt/lists/partial"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) $suite main" \
      >"$directory/apt/sources.list"
    local apt=(apt-get -qq -o "Dir::Etc::SourceList=$directory/apt/sources.list" -o Dir::Etc::SourceParts=-
      -o "Dir::State::Lists=$directory/apt/lists" -o "Dir::Cache=$directory/apt" -o Dir::State::Status=/dev/null
      -o Acquire::Languages=none)
    (cd "$directory/apt" && "${apt[@]}" update && "${apt[@]}" download "$@") >&2 || return
    for package in "$directory"/apt/*.deb; do dpkg -x "$package" "$directory" || return; done
    rm -rf "$directory/apt"
    touch "$directory/done"
  fi
  echo "$directory"
}

# install_from_maven NAME: the jars that tests/interop/NAME/pom.xml lists, with the classes of that folder.
install_from_maven() {
  local directory source=tests/interop/$1
  directory=$(cache_dir)/interop/$1
  if ! command -v mvn >/dev/null || ! command -v javac >/dev/null; then
    die "cannot install $1: it needs Maven and JDK 17 or later. Install maven and default-jdk-headless."
  fi
  if ! cmp -s "$source/pom.xml" "$directory/done"; then
    rm -rf "$directory"
    mkdir -p "$directory/classes"
    mvn -B -q -f "$source/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory/lib" \
      -DmarkersDirectory="$directory/markers" >&2 || return
    cp "$source/pom.xml" "$directory/done"
  fi
  [ ! -d "$source/META-INF" ] || cp -r "$source/META-INF" "$directory/classes" || return
  javac -proc:none -cp "$directory/lib/*" -d "$directory/classes" "$source"/*.java >&2 || return
  echo "$directory"
}

# install_from_conda_forge PACKAGE...
install_from_conda_forge() {
  local directory installer
  directory=$(cache_dir)/interop/$1
  if [ ! -e "$directory/done" ]; then
    installer=$(command -v micromamba || command -v mamba || command -v conda) ||
      die "cannot install $1: it comes from conda-forge. Put micromamba, mamba or conda on PATH."
    rm -rf "$directory"
    "$installer" create -q -y -p "$directory" --override-channels -c conda-forge "$@" >&2 || return
    touch "$directory/done"
  fi
  echo "$directory"
}

# install_from_npm PACKAGE@VERSION...: runs none of the packages' install scripts.
install_from_npm() {
  local directory
  directory=$(cache_dir)/interop/$1
  if [ ! -e "$directory/done" ]; then
    command -v npm >/dev/null || die "cannot install $1: it comes from npm. Put node and npm on PATH."
    rm -rf "$directory"
    mkdir -p "$directory"
    npm install --prefix "$directory" --ignore-scripts --no-audit --no-fund --loglevel error "$@" >&2 || return
    touch "$directory/done"
  fi
  echo "$directory"
}

# install_with_pip PACKAGE==VERSION: into a virtual environment.
install_with_pip() {
  local directory
  directory=$(cache_dir)/interop/$1
  if [ ! -e "$directory/done" ]; then
    python3 -m venv --clear "$directory" >&2 || die "cannot create a Python environment. Install python3-venv."
    "$directory/bin/pip" install -q --only-binary :all: "$1" >&2 || return
    touch "$directory/done"
  fi
  echo "$directory"
}

# build_with_go NAME PACKAGE@VERSION [FILE]: builds `program` from that package, or from a file that uses it.
build_with_go() {
  local directory
  directory=$(cache_dir)/interop/$1
  command -v go >/dev/null || die "cannot install $1: it needs Go. Put go on PATH."
  mkdir -p "$directory"
  [ $# -lt 3 ] || cp "$3" "$directory/main.go"
  (cd "$directory" && { [ -e go.mod ] || go mod init client; } && go get "$2" &&
    CGO_ENABLED=0 go build -mod=mod -o program "$([ $# -lt 3 ] && echo "${2%@*}" || echo .)") >&2 || return
  echo "$directory"
}

# build_with_cargo NAME FOLDER: builds `debug/program` from a copy of that crate, without optimisation.
build_with_cargo() {
  local directory
  directory=$(cache_dir)/interop/$1
  command -v cargo >/dev/null || die "cannot install $1: it needs Rust. Put cargo on PATH."
  mkdir -p "$directory"
  cp -p "$2"/* "$directory" || return
  nice cargo build -q -j 1 --manifest-path "$directory/Cargo.toml" --target-dir "$directory" >&2 || return
  echo "$directory"
}
