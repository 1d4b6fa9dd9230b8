#!/usr/bin/env bash
# deb.sh BINARY WORK-DIR OUTPUT-DIR: builds the Debian package. Called by package.sh, from the repository's root.
set -euo pipefail

binary=$1 work=$2 output=$3
root="$work/root"
read -r _ version commit <<<"$("$binary" --version)"
# The time orders the builds between two releases; a commit hash would not.
version="$version+git$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S)"

install -D -m 755 "$binary" "$root/usr/bin/jeroboam"
install -D -m 644 -t "$root/lib/systemd/system" deploy/jeroboam.service
install -D -m 644 -t "$root/etc/jeroboam" deploy/debian/jeroboam.toml
install -D -m 644 -t "$root/usr/share/doc/jeroboam/examples" deploy/haproxy.cfg
install -D -m 755 -t "$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
echo /etc/jeroboam/jeroboam.toml >"$root/DEBIAN/conffiles"
printf '%s\n' "Copyright The Jeroboam authors" "" "License: Apache-2.0, see /usr/share/common-licenses/Apache-2.0." \
    >"$root/usr/share/doc/jeroboam/copyright"

"$binary" man "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*.1
for completion in bash:bash-completion/completions/jeroboam zsh:zsh/vendor-completions/_jeroboam fish:fish/vendor_completions.d/jeroboam.fish; do
    "$binary" completion "${completion%%:*}" | install -D -m 644 /dev/stdin "$root/usr/share/${completion#*:}"
done

# dpkg-shlibdeps insists on a source tree.
mkdir "$work/debian"
touch "$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/jeroboam" | sed 's/^shlibs:Depends=//')
cat >"$root/DEBIAN/control" <<CONTROL
Package: jeroboam
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: ${DEBFULLNAME:-The Jeroboam authors} <${DEBEMAIL:-jeroboam@example.invalid}>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: $libraries, adduser, ca-certificates
Section: admin
Priority: optional
Description: replicated container infrastructure service for OpenStack
 Jeroboam serves the API of OpenStack Magnum from a group of identical members
 that replicate their state with Raft. It needs no database and no message
 queue.
 .
 Built from commit ${commit//[()]/}.
CONTROL
(cd "$root" && find usr lib -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)

package="$output/jeroboam_${version}_$(dpkg --print-architecture).deb"
dpkg-deb --root-owner-group -Zxz -z3 --build "$root" "$package" >/dev/null
echo "$package"
