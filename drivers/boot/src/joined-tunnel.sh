
# A master of a private cluster keeps one idle connection to any member; conductor/src/tunnels.rs describes the protocol.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

# call_member HOST:PORT [PROXY]: a TLS connection on standard input and output. It ends in time if the member vanishes.
call_member() {
    local host=${1%:*} proxy=${2#*://} options
    options=(-verify_hostname "$host" -servername "$host")
    [[ ! $host =~ ^[0-9.]+$|^\[ ]] || options=(-verify_ip "${host//[][]/}")
    [ -z "$proxy" ] || options+=(-proxy "${proxy%%/*}")
    exec timeout 2h openssl s_client -quiet -no_ign_eof -nocommands -connect "$1" -CAfile "$folder/join.crt" -verify_return_error \
        -verify_quiet "${options[@]}"
}

# relay [PROXY]: waits until a member uses the connection, prints a line, and then connects it to this master's API server.
relay() {
    local url host address line
    url=$(<"$folder/join.url") && url=${url#https://} && host=${url%%/*} && address=$host
    [[ $address =~ :[0-9]+$ ]] || address+=:443
    coproc member { call_member "$address" "$1"; }
    trap 'kill $(jobs -p) 2>/dev/null' EXIT
    exec 3<&"${member[0]}" 4>&"${member[1]}"
    url=/${url#*/}
    printf '%s\r\n' "GET ${url%join}tunnel HTTP/1.1" "Host: $host" 'Connection: Upgrade' 'Upgrade: jeroboam-tunnel' \
        "Authorization: Bearer $CLUSTER.$(<"$folder/tunnel.token")" '' >&4
    read -r -t 20 line <&3 || return 1
    [[ $line == *" 101 "* ]] || { echo "$host: $line" >&2 && return 1; }
    # The member sends an empty line every 20 s.
    until [ "$line" = open ]; do read -r -t 50 line <&3 || return 1; done
    exec 5<>"/dev/tcp/$ADDRESS/$API_PORT" || return 1
    echo taken
    exec >/dev/null
    echo ready >&4
    cat <&3 >&5 &
    cat <&5 >&4 &
    wait -n
    # The last bytes may still be on their way.
    sleep 1
}

# A service. The members may be behind the user's proxy.
keep_tunnel() {
    local proxy='' failures=0
    while :; do
        read -r < <(relay "$proxy") && continue
        [ $((++failures % 10)) != 0 ] || follow_members
        if [ -n "$proxy" ]; then proxy=''; else proxy=$(<"$folder/join.proxy"); fi
        sleep 1
    done
}

start_tunnel() { [ ! -s "$folder/tunnel.token" ] || systemctl is-active -q jeroboam-tunnel || daemon tunnel keep_tunnel; }
