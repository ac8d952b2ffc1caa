#!/usr/bin/env bash
# The units on a machine that boots: Debian's own systemd, under qemu, starts the service, hands it its key, shuts it in, starts
# it again, and stops it; then the first-boot, gateway and carry units. What they must do there is boot_story.sh, which that machine runs; its system is made of the packages
# that are installed here.
# With BUILD_DIR, the machine starts without holdfast and runs upgrade_story.sh, which upgrades to the package of that build.
#     check_boot.sh PROGRAM WORK_DIR [BUILD_DIR]       77 = skipped
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
work=$(realpath "$2")
build=${3:+$(realpath "$3")}
cd "$(dirname "$0")/../.."
. packaging/packages.sh
. tests/support/guest_kernel.sh
. tests/packaging/released_package.sh
export PATH="$PATH:/usr/sbin:/sbin"

fail() { echo "FAIL: $*"; exit 1; }
skip() { echo "SKIP: boot: $*"; exit 77; }
[ "$(id -u)" -eq 0 ] || skip "making a system for it takes root"
[ "$(uname -m)" = x86_64 ] || skip "it knows x86_64 machines only"
for tool in qemu-system-x86_64 busybox cpio mkfs.ext4 mkfs.vfat systemctl nats-server socat; do
  command -v "$tool" >/dev/null || skip "there is no $tool (packages qemu-system-x86, busybox-static, cpio, e2fsprogs, dosfstools, systemd, nats-server, socat)"
done
[ -z "$build" ] || command -v dpkg-shlibdeps >/dev/null || skip "there is no dpkg-shlibdeps (package dpkg-dev)"
unpack_kernel "$(cache_dir)/kernel" || skip "$why_no_kernel"

# The carry unit needs udev, and a drop directory is set up with acl. Like the kernel, they are only unpacked.
unpacked=(udev acl)
for package in "${unpacked[@]}"; do
  [ ! -e "$(cache_dir)/$package/$package.deb" ] || continue
  mkdir -p "$(cache_dir)/$package"
  (cd "$(cache_dir)/$package" && apt-get download "$package" >/dev/null 2>&1 && mv "$package"_*.deb "$package.deb") ||
    skip "$package cannot be fetched"
done

run=$(mktemp -d "$work/boot.XXXXXX")
trap 'rm -rf "$run"' EXIT

# Its system: what these packages and those that they need have put here, and holdfast as its own package puts it.
root=$run/root
mkdir -p "$root"/usr/{bin,sbin,lib,lib64} "$root"/{dev,proc,sys,run,tmp,media,mnt,srv,root,var/tmp}
for merged in bin sbin lib lib64; do ln -s "usr/$merged" "$root/$merged"; done
mapfile -t packages < <(apt-cache depends --recurse --installed --no-recommends --no-suggests --no-conflicts --no-breaks \
  --no-replaces --no-enhances bash dash coreutils findutils grep sed util-linux mount passwd systemd nats-server socat \
  ${build:+dpkg diffutils libc-bin init-system-helpers perl-base} | grep '^[a-z]' | sort -u)
# Of some of them there is only a part, or another package in their place.
{ dpkg -L "${packages[@]}" 2>/dev/null || true; } | grep -vE '^/(\.|usr/share/(doc|man|locale|info)/.*)?$' | sort -u |
  { tar -C / --no-recursion -cf - -T - 2>/dev/null || true; } | tar -C "$root" --keep-directory-symlink -xf -
for package in "${unpacked[@]}"; do
  dpkg-deb --fsys-tarfile "$(cache_dir)/$package/$package.deb" | tar -C "$root" --keep-directory-symlink -xf -
done
# Examining every device would take long here; the story announces the stick alone.
ln -s /dev/null "$root/etc/systemd/system/systemd-udev-trigger.service"
# This kernel has no USB.
sed 's/SUBSYSTEMS=="usb"/SUBSYSTEMS=="virtio"/' systemd/90-holdfast-carry.rules >"$root/etc/udev/rules.d/90-holdfast-carry.rules"
ldd "$program" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | while read -r library; do
  mkdir -p "$root$(dirname "$library")"
  cp -L "$library" "$root$library"
done
cp /etc/passwd /etc/group "$root/etc"
tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"  # or it asks its first user for a language
if [ -z "$build" ]; then
  install "$program" "$root/usr/bin/holdfast"
  install -D -m 644 packaging/debian/sysusers.conf "$root/usr/lib/sysusers.d/holdfast.conf"
  install -D -m 644 -t "$root/usr/share/holdfast" packaging/debian/holdfast.toml packaging/reference.toml
  install -D -m 644 packaging/debian/holdfast.toml "$root/etc/holdfast/holdfast.toml"
  install -m 644 systemd/*.service "$root/usr/lib/systemd/system"
  install -m 644 docs/guides/fleet/cloning.md docs/guides/instruments.md "$root/root"
  install tests/packaging/boot_story.sh "$root/root/story.sh"
  install tests/packaging/{install,instruments,watching}_story.sh "$root/root"
else
  deb=$(packaging/pack_deb.sh "$build" "$run/package") || fail "the package was not built"
  mv "$deb" "$root/root/new.deb"
  dpkg-deb -x "$root/root/new.deb" "$run/package"
  for release in "${releases[@]}"; do
    pack_release "$release" amd64 "$run/package/usr/bin/holdfast" "$root/root/$release.deb"
  done
  # This machine's accounts may include holdfast's, which the package must create.
  sed -i '/^holdfast:/d' "$root"/etc/{passwd,group}
  install -D -m 644 /dev/null "$root/var/lib/dpkg/status"
  install tests/packaging/upgrade_story.sh "$root/root/story.sh"
fi
install tests/support/eventually.sh "$root/root/eventually.sh"
printf '[Unit]\nRequires=basic.target\nAfter=basic.target\n[Service]\nExecStart=/root/story.sh\nStandardOutput=tty\nTTYPath=/dev/ttyS0\n' \
  >"$root/etc/systemd/system/story.service"
truncate -s 1G "$run/system.img"
mkfs.ext4 -q -d "$root" "$run/system.img"
truncate -s 32M "$run/medium.img"
mkfs.ext4 -q "$run/medium.img"
truncate -s 16M "$run/stick.img"
mkfs.vfat "$run/stick.img" >/dev/null

# What finds that system's disk.
first=$run/first
mkdir -p "$first"/{bin,dev,proc,sys,modules,system}
cp "$(command -v busybox)" "$first/bin/busybox"
copy_modules "$(cache_dir)/kernel" "$first/modules" virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk \
  fat vfat nls_cp437 nls_ascii nls_utf8
cat >"$first/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox mount -t devtmpfs dev /dev
for module in /modules/*; do /bin/busybox insmod "$module"; done
until [ -b /dev/vda ] || [ $((looks += 1)) -gt 1000000 ]; do :; done
/bin/busybox mount -t ext4 /dev/vda /system
/bin/busybox umount /dev
exec /bin/busybox switch_root /system /lib/systemd/systemd
INIT
chmod +x "$first/init"
(cd "$first" && find . | cpio -o -H newc 2>/dev/null) | gzip -1 >"$run/initrd"

# With a thread for each processor, the guest kernel can lock up on both under qemu 7.2.
timeout "${HOLDFAST_BOOT_SECONDS:-540}" qemu-system-x86_64 -accel tcg,thread=single -cpu max -smp 2 -m 768 -nodefaults -display none -no-reboot \
  -serial "file:$run/console" -kernel "$kernel" -initrd "$run/initrd" \
  -append "console=ttyS0 quiet panic=-1 cryptomgr.notests systemd.show_status=0 systemd.unit=story.service" \
  -drive "file=$run/system.img,format=raw,if=virtio,cache=unsafe" -drive "file=$run/medium.img,format=raw,if=virtio,cache=unsafe" \
  -drive "file=$run/stick.img,format=raw,if=virtio,cache=unsafe" ||
  echo "qemu ended with $?"
grep -a -E '^(ok|FAIL): ' "$run/console" || true
if grep -aq '^FAIL: ' "$run/console" || ! grep -aq '^ok: the end' "$run/console"; then
  tail -c 6000 "$run/console"
  fail "not everything held on the machine that booted"
fi
