
# The settings of containerd that only nodes of the driver `openstack` get.
# shellcheck shell=bash disable=SC2154 # common.sh and the node's settings define these variables

# $MIRRORS has words of the form REGISTRY=URL. containerd asks the registry itself for an image that its mirror lacks.
set_containerd_mirrors() {
    local mirror url has_api_path
    for mirror in $MIRRORS; do
        url=${mirror#*=}
        # containerd appends /v2, unless it is told that the URL has it, as those of Harbor's proxy projects do.
        has_api_path=false
        [[ $url != *://*/v2/* ]] || has_api_path=true
        printf '[host."%s"]\ncapabilities = ["pull", "resolve"]\noverride_path = %s\n' "$url" "$has_api_path" |
            write_registry_hosts "${mirror%%=*}" "a registry mirror"
    done
}

# magnum-capi-helm's chart adds this setting to an image that lacks it, so its mirrors rely on it.
enable_registry_hosts() {
    local file=/etc/containerd/config.toml table='[plugins."io.containerd.grpc.v1.cri".registry]'
    ! reads_registry_hosts && ! grep -qF "$table" "$file" || return 0
    begin_containerd_edit
    printf '\n%s\nconfig_path = "/etc/containerd/certs.d"\n' "$table" >>"$file"
}

configuration_version() { sed -nE 's/^version *= *([0-9]+).*/\1/p'; }

# From 2.3 on, containerd exits if a file in conf.d has a later format than its main file. NVIDIA's toolkit writes the latest there.
migrate_containerd_configuration() {
    local file=/etc/containerd/config.toml latest present
    [ -s "$file" ] || return 0
    latest=$(containerd config default | configuration_version)
    present=$(configuration_version <"$file")
    [ "${latest:-0}" -ge 4 ] && [ "${present:-1}" -lt "$latest" ] || return 0
    containerd config migrate >"$file.new"
    begin_containerd_edit
    mv "$file.new" "$file"
}

configure_containerd() {
    migrate_containerd_configuration
    set_containerd_mirrors
}
