# shellcheck shell=bash
# Sourced: Node.js, and the pinned npm packages that check the web console. Building the console needs neither.

# need_programs COMMAND:PACKAGE…: installs the Debian packages of the missing commands.
need_programs() {
    local pair missing=() log="$JEROBOAM_CACHE/console-install.log"
    for pair; do command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}"); done
    [ "${#missing[@]}" != 0 ] || return 0
    local apt=(as_root env DEBIAN_FRONTEND=noninteractive timeout 900 apt-get -y -q -o DPkg::Lock::Timeout=300)
    { "${apt[@]}" update && "${apt[@]}" install --no-install-recommends "${missing[@]}"; } >"$log" 2>&1 </dev/null ||
        lack "${missing[*]} could not be installed (the whole log is $log)"
}

# Installs the packages once per lock file, outside the clone, and links them to tests/console/node_modules.
install_npm_packages() {
    need_programs node:nodejs npm:npm
    local oldest=v20.19.0 found directory
    found=$(node --version)
    printf '%s\n' "$oldest" "$found" | sort -CV || lack "the console's checks need Node.js $oldest or newer, not $found"
    directory="$JEROBOAM_CACHE/npm-$(sha256sum <tests/console/package-lock.json | cut -c1-12)"
    if [ ! -e "$directory/complete" ]; then
        mkdir -p "$directory"
        cp tests/console/package.json tests/console/package-lock.json "$directory"
        (cd "$directory" && timeout 300 npm ci --ignore-scripts --no-audit --no-fund) >"$directory.log" 2>&1 </dev/null ||
            lack "the npm packages could not be installed (the whole log is $directory.log)"
        touch "$directory/complete"
    fi
    ln -sfnT "$directory/node_modules" tests/console/node_modules
}
