#!/usr/bin/env bash
# image.sh BINARY WORK-DIR OUTPUT-DIR: builds an OCI image archive of the binary and this machine's C and C++ runtime.
# It needs no registry and no daemon. Called by package.sh.
set -euo pipefail

binary=$1 work=$2 output=$3
root="$work/root" layout="$work/layout"
read -r _ version commit <<<"$("$binary" --version)"
architecture=$(dpkg --print-architecture)
user=9511

install -D -m 755 "$binary" "$root/usr/bin/jeroboam"
for file in $(ldd "$binary" | grep -o '/[^ ]*') /etc/ssl/certs/ca-certificates.crt /etc/os-release; do
    install -D -m "$(stat -L -c %a "$file")" "$file" "$root$file"
done
# Licences, and the package records that vulnerability scanners read.
for package in libc6 libgcc-s1 libstdc++6 ca-certificates; do
    install -D -m 644 -t "$root/usr/share/doc/$package" "/usr/share/doc/$package/copyright"
    dpkg-query --status "$package" | install -D -m 644 /dev/stdin "$root/var/lib/dpkg/status.d/$package"
done
install -D -m 644 -t "$root/usr/share/doc/jeroboam" LICENSE
echo "jeroboam:x:$user:$user::/var/lib/jeroboam:/sbin/nologin" >"$root/etc/passwd"
echo "jeroboam:x:$user:" >"$root/etc/group"
echo "hosts: files dns" >"$root/etc/nsswitch.conf"
install -d "$root/etc/jeroboam"
install -d -m 1777 "$root/tmp"

pack() { tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner "$@"; }
pack --owner=0 --group=0 -C "$root" -cf "$work/layer.tar" .
install -d -m 700 "$root"/var/lib/jeroboam{,-membership}
pack --owner=$user --group=$user -C "$root" -rf "$work/layer.tar" ./var/lib/jeroboam{,-membership}

# blob MEDIA-TYPE: stores standard input and prints its descriptor.
blob() {
    local digest
    cat >"$work/blob"
    digest=$(sha256sum "$work/blob" | cut -d' ' -f1)
    jq -n --arg type "application/vnd.oci.image.$1" --arg digest "sha256:$digest" --argjson size "$(stat -c %s "$work/blob")" \
        '{mediaType: $type, digest: $digest, size: $size}'
    install -D -m 644 "$work/blob" "$layout/blobs/sha256/$digest"
}

layer=$(gzip -n <"$work/layer.tar" | blob layer.v1.tar+gzip)
config=$(
    jq -n --arg architecture "$architecture" --arg user "$user:$user" --arg version "$version" --arg commit "${commit//[()]/}" \
        --arg diff "sha256:$(sha256sum "$work/layer.tar" | cut -d' ' -f1)" --argjson time "$SOURCE_DATE_EPOCH" '{
            created: ($time | todate), architecture: $architecture, os: "linux", rootfs: {type: "layers", diff_ids: [$diff]},
            config: {
                User: $user, Env: ["PATH=/usr/bin"], Entrypoint: ["jeroboam"], Cmd: ["server"],
                ExposedPorts: {"9511/tcp": {}, "9512/tcp": {}}, Volumes: {"/var/lib/jeroboam": {}, "/var/lib/jeroboam-membership": {}},
                Labels: {
                    "org.opencontainers.image.title": "jeroboam", "org.opencontainers.image.licenses": "Apache-2.0",
                    "org.opencontainers.image.version": $version, "org.opencontainers.image.revision": $commit
                }
            }
        }' | blob config.v1+json
)
parts=(--argjson config "$config" --argjson layer "$layer" --arg version "$version")
manifest=$(
    jq -n "${parts[@]}" '{schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", config: $config, layers: [$layer]}' |
        blob manifest.v1+json
)
jq -n "${parts[@]}" --argjson manifest "$manifest" '{schemaVersion: 2, manifests: [$manifest + {annotations: {
    "org.opencontainers.image.ref.name": $version, "io.containerd.image.name": "localhost/jeroboam:\($version)"
}}]}' >"$layout/index.json"
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
# Docker before version 25 reads this file instead of the index.
jq -n "${parts[@]}" 'def path: "blobs/" + (.digest | sub(":"; "/"));
    [{Config: ($config | path), RepoTags: ["localhost/jeroboam:\($version)"], Layers: [$layer | path]}]' >"$layout/manifest.json"

archive="$output/jeroboam_${version}_$architecture.oci.tar"
pack --owner=0 --group=0 -C "$layout" -cf "$archive" blobs index.json manifest.json oci-layout
echo "$archive"
