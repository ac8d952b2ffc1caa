# shellcheck shell=bash
# Writes a container image without a container engine. Source this after release_build.sh.
# The archive is an OCI image layout. Its manifest.json is for versions of `docker load` that cannot read one.

image_user=65532
image_volume=/var/lib/holdfast

# write_layer BUNDLE DIRECTORY: the image's files, as a tar archive in DIRECTORY/layer.tar.
write_layer() {
  local root=$2/root
  mkdir -p "$root"/{dev,etc,opt,proc,run,sys,usr/bin,var/lib}
  mkdir -m 1777 "$root/tmp" "$root/var/tmp"
  cp -a "$1" "$root/opt/holdfast"
  ln -s ../../opt/holdfast/holdfast "$root/usr/bin/holdfast"
  printf '%s\n' root:x:0:0::/:/sbin/nologin "holdfast:x:$image_user:$image_user::$image_volume:/sbin/nologin" \
    >"$root/etc/passwd"
  printf '%s\n' root:x:0: "holdfast:x:$image_user:" >"$root/etc/group"
  steady_tar -f "$2/layer.tar" -C "$root" dev etc opt proc run sys tmp usr var
  # A new named volume takes its owner from this directory.
  mkdir -m 700 "$root$image_volume"
  tar --append --format=gnu --mtime="@$(release_time)" --numeric-owner --owner="$image_user" --group="$image_user" \
    -f "$2/layer.tar" -C "$root" "${image_volume#/}"
}

sha256() { sha256sum | cut -d' ' -f1; }

# add_blob LAYOUT: stores the standard input under its digest, and prints that.
add_blob() {
  local digest
  digest=$(tee "$1/blob" | sha256)
  mv "$1/blob" "$1/blobs/sha256/$digest"
  echo "$digest"
}

# descriptor LAYOUT TYPE DIGEST: the JSON fields that refer to a blob.
descriptor() {
  printf '"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %s' \
    "$2" "$3" "$(stat -c %s "$1/blobs/sha256/$3")"
}

# platform ARCH: the JSON fields for a Debian architecture.
platform() {
  case "$1" in
    armhf) echo '"os": "linux", "architecture": "arm", "variant": "v7"' ;;
    i386) echo '"os": "linux", "architecture": "386"' ;;
    *) echo "\"os\": \"linux\", \"architecture\": \"${1/ppc64el/ppc64le}\"" ;;
  esac
}

# image_config VERSION ARCH LAYER_DIGEST. Healthcheck is Docker's extension, and counts in nanoseconds.
image_config() {
  local created
  created=$(date -u -d "@$(release_time)" +%FT%TZ)
  cat <<END
{
  "created": "$created", $(platform "$2"),
  "config": {
    "User": "$image_user:$image_user",
    "Env": ["PATH=/usr/bin", "HOLDFAST_CONFIG=$image_volume/holdfast.toml"],
    "Entrypoint": ["/usr/bin/holdfast"],
    "Cmd": ["run"],
    "WorkingDir": "$image_volume",
    "Volumes": {"$image_volume": {}},
    "Healthcheck": {"Test": ["CMD", "/usr/bin/holdfast", "status"],
                    "Interval": 60000000000, "StartPeriod": 900000000000},
    "Labels": {"org.opencontainers.image.title": "holdfast", "org.opencontainers.image.version": "$1"}
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$3"]},
  "history": [{"created": "$created", "created_by": "packaging/build_portable.sh"}]
}
END
}

# make_image BUNDLE VERSION ARCH WORK_DIRECTORY: writes the archive to the standard output.
make_image() {
  local layout=$4/layout tag=localhost/holdfast:$2 layer config manifest
  mkdir -p "$layout/blobs/sha256"
  write_layer "$1" "$4"
  layer=$(gzip -n <"$4/layer.tar" | add_blob "$layout")
  config=$(image_config "$2" "$3" "$(sha256 <"$4/layer.tar")" | add_blob "$layout")
  manifest=$(add_blob "$layout" <<END
{
  "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
  "config": {$(descriptor "$layout" config.v1+json "$config")},
  "layers": [{$(descriptor "$layout" layer.v1.tar+gzip "$layer")}]
}
END
  )
  cat >"$layout/index.json" <<END
{
  "schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json",
  "manifests": [{
    $(descriptor "$layout" manifest.v1+json "$manifest"),
    "platform": {$(platform "$3")},
    "annotations": {"io.containerd.image.name": "$tag", "org.opencontainers.image.ref.name": "$tag"}
  }]
}
END
  echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
  printf '[{"Config": "blobs/sha256/%s", "RepoTags": ["%s"], "Layers": ["blobs/sha256/%s"]}]\n' \
    "$config" "$tag" "$layer" >"$layout/manifest.json"
  steady_tar -C "$layout" blobs index.json manifest.json oci-layout
}
