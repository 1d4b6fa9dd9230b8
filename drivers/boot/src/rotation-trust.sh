
# Ends the owner's script for the first phase of a CA rotation. It may call only functions that the nodes of all releases have.
# shellcheck shell=bash disable=SC2154 # common.sh defines $folder

if ! grep -qsF "$(<"$folder/phase")" "$folder/rotation.claim"; then
    replace rotation.claim <<<"$(<"$folder/phase")-$(openssl rand -hex 32)"
fi
# At once, so that the holder of a copy of this node's secret cannot complete the phase unnoticed.
rotation_request POLL "$(<"$folder/phase") begun"
# A master's own certificate lasts as long as a CA, and is issued again if it is missing.
[ ! -e "$folder/admin.crt" ] || openssl x509 -checkend 86400 -noout -in "$folder/admin.crt" || rm "$folder/admin.crt"
