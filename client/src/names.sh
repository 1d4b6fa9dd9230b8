# shellcheck shell=bash
# Offers the names of clusters and other objects, which only the API knows. They are quoted, and never
# evaluated.
_jeroboam_with_names() {
    local name names=()
    while IFS= read -r name; do
        printf -v name %q "$name"
        names+=("$name")
    done < <("$1" completion bash --names "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
    if ((${#names[@]})); then
        COMPREPLY=("${names[@]}")
    else
        _jeroboam "$@"
    fi
}
complete -F _jeroboam_with_names -o bashdefault -o default jeroboam
