
# Offers agents and actions after `antiphon req`, and leaves all other words to _antiphon.
_antiphon_with_agents() {
    local word words is_value='' operands=() current=${COMP_WORDS[COMP_CWORD]}
    if [[ ${COMP_WORDS[1]} != req || $COMP_CWORD -lt 2 || $current == [-=:]* ]]; then
        _antiphon "$@"
        return
    fi
    for word in "${COMP_WORDS[@]:2:COMP_CWORD-2}"; do
        # Bash splits --job=name and roles::web into three words each.
        if [[ $word =~ ^[=:\<\>]+$ ]]; then
            is_value=1
        elif [[ $is_value ]]; then
            is_value=''
        else
            case $word in
                @OPTIONS@) is_value=1 ;;
                -*) ;;
                *) operands+=("$word") ;;
            esac
        fi
    done
    case $is_value${#operands[@]},${operands[0]-} in
        0,) words='@AGENTS@' ;;
@ACTIONS@
        *) _antiphon "$@"; return ;;
    esac
    COMPREPLY=($(compgen -W "$words" -- "$current"))
    # Without a match, bash would offer files.
    compopt +o default +o bashdefault 2>/dev/null || true
}
