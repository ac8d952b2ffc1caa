#!/usr/bin/env bash
# Packs a build as the portable archive and the container image, and runs both in otherwise empty roots.
#
#     check_portable.sh BUILD_DIR [EMULATOR]       77 = skipped
#
# EMULATOR is the absolute path of a static qemu-user for a cross build.
# The scenarios have their own mounts, network and processes.
set -euo pipefail
build=$(realpath "$1")
emulator=${2:-}
tree=$(realpath "$(dirname "$0")/../..")
export PATH="$PATH:/usr/sbin:/sbin"

fail() { echo "FAIL: $*"; exit 1; }
skip() { echo "SKIP: portable: $*"; exit 77; }
[ "$(id -u)" -eq 0 ] || skip "an empty root takes root"
for tool in dpkg-query umoci skopeo nats-server openssl curl ip python3; do
  command -v "$tool" >/dev/null || skip "$tool is not installed (packaging/packages.sh, test and deb)"
done
isolate=(unshare --mount --net --pid --fork --kill-child --mount-proc)
"${isolate[@]}" true || skip "this machine does not allow namespaces"
if [ -n "$emulator" ]; then
  # Only in a user namespace can the emulator be registered without changing the machine.
  isolate+=(--map-root-user)
  "${isolate[@]}" mount -t binfmt_misc none /proc/sys/fs/binfmt_misc || skip "a private binfmt_misc takes Linux 6.7"
fi

scratch=$(mktemp -d /var/tmp/holdfast-portable.XXXXXX)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
packed=$("$tree/packaging/pack_portable.sh" "$build" out) || fail "the archives were not packed"
{ read -r archive && read -r image; } <<<"$packed"

archive_is_small_and_complete() {
  local size source page
  size=$(stat -c %s "$archive")
  [ "$size" -le 20000000 ] || fail "the archive has $size bytes, more than 20 MB"
  tar -xf "$archive"
  mv "$(basename "$archive" .tar.gz)" bundle
  for source in holdfast glibc openssl curl cctz cli11 utfcpp ca-certificates tzdata; do
    [ -s "bundle/licenses/$source.txt" ] || fail "the licence of $source is missing"
  done
  for page in man1/holdfast.1 man5/holdfast.toml.5 man5/holdfast-json.5; do
    [ -s "bundle/share/man/$page" ] || fail "the man page $page is missing"
  done
  grep -q '^glibc=[0-9]' bundle/licenses/SOURCES || fail "SOURCES lacks the version of glibc"
  awk 1 /usr/share/ca-certificates/mozilla/* | sort | cmp - <(sort bundle/share/ca-certificates.crt) ||
    fail "the CA certificates are not exactly Mozilla's"
  [ -z "$(find bundle -lname '/*')" ] || fail "a symbolic link leads out of the archive"
  echo "$(basename "$archive"): $size bytes"
}

# skopeo reads archives with the library that podman uses.
image_is_readable() {
  local format
  for format in oci docker; do
    skopeo --insecure-policy --tmpdir "$scratch" copy -q "$format-archive:$image" "dir:$format" ||
      fail "the image is no valid $format archive"
  done
  mkdir layout
  tar -xf "$image" -C layout
  umoci unpack --image "layout:$(umoci list --layout layout)" container || fail "umoci cannot unpack the image"
  diff -r --no-dereference bundle container/rootfs/opt/holdfast || fail "the image and the archive differ"
  [ "$(stat -c %u:%g:%a container/rootfs/var/lib/holdfast)" = 65532:65532:700 ] || fail "the volume is not the user's"
  # The emulator's user namespace has no user but root.
  [ -z "$emulator" ] || chown 0:0 container/rootfs/var/lib/holdfast
  skopeo --tmpdir "$scratch" inspect --config --raw "oci-archive:$image" >image.json
  echo "$(basename "$image"): $(stat -c %s "$image") bytes"
}

archive_is_small_and_complete
image_is_readable
"${isolate[@]}" "$tree/tests/packaging/portable_scenarios.sh" "$emulator"
