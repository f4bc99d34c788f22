# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2154
#
# lockctl.bash -- completes lockctl's command line, for bash-completion.
#
# Names come from the cell that the command line or the environment selects, if it answers at once.
#
# The build fills in three variables from lockctl's option tables:
#   _lockctl_commands   the commands
#   _lockctl_verbs      the verbs of each command
#   _lockctl_options    the options of each command, and the global ones under the key "lockctl".
#                       Each line is SPELLINGS|VERBS|EXCLUDED|ARGUMENT|KIND|WORDS, as described
#                       for `struct option_row` in tools/lockctl/cli/options.h.
# @TABLES@

# Offers the given words that begin with what the user has typed.
_lockctl_offer() {
    local word
    for word; do
        if [[ $word == "$cur"* ]]; then
            COMPREPLY+=("$word")
        fi
    done
}

# Looks up the option $2 of command $1, and sets `argument`, `kind` and `choices` from its line.
# Fails if the command has no such option.
_lockctl_find_option() {
    local spellings
    while IFS='|' read -r spellings _ _ argument kind choices; do
        [[ " $spellings " != *" $2 "* ]] || return 0
    done <<<"${_lockctl_options[$1]}"
    return 1
}

# Offers the long options of command $1 that are still possible.  $2 is the first operand, which
# may be a verb such as `get` of `lockctl acl get`.  The rest are the options on the line.
_lockctl_offer_options() {
    local spellings verbs excluded word verb=
    [[ -z $2 || " ${_lockctl_verbs[$1]} " != *" $2 "* ]] || verb=$2
    while IFS='|' read -r spellings verbs excluded _; do
        [[ -z $verb || -z $verbs || " $verbs " == *" $verb "* ]] || continue
        for word in $verb "${@:3}"; do
            [[ " $excluded " != *" $word "* ]] || continue 2
        done
        word=${spellings##* }
        [[ $word != --* || " ${COMPREPLY[*]} " == *" $word "* ]] || _lockctl_offer "$word"
    done <<<"${_lockctl_options[$1]}"
}

# Offers the nodes of the directory that the user has typed, or only the directories if $1 is
# "directory".  The rest is lockctl with its options.
_lockctl_offer_names() {
    local folder kind name wanted=$1
    shift
    case $cur in
        /ls/*/* | [!/]*/*) folder=${cur%/*} ;;
        /*)
            _lockctl_offer /ls/local/
            compopt -o nospace
            return
            ;;
    esac
    while IFS=$'\t' read -r kind name; do
        if [[ $kind == directory ]]; then
            name+=/
        elif [[ $wanted == directory ]]; then
            continue
        fi
        printf -v name %q "${folder:+$folder/}$name"
        _lockctl_offer "$name"
    done < <("$@" -o simple --timeout 500ms ls -l ${folder:+"$folder"} 2>/dev/null |
        sed -nE 's/^(file|directory)( +[^ ]+){6}  (.*)$/\1\t\3/p')
    if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == */ ]]; then
        compopt -o nospace
    fi
}

# Offers the names of all ACLs, which are files.  $@ is lockctl with its options.
_lockctl_offer_acls() {
    local -a acls
    mapfile -t acls < <("$@" -o simple --timeout 500ms ls -l acl 2>/dev/null |
        sed -nE 's/^file( +[^ ]+){6}  //p')
    _lockctl_offer "${acls[@]}"
}

# Offers the ids of the replicas.  $@ is lockctl with its options.
_lockctl_offer_members() {
    local -a ids
    mapfile -t ids < <("$@" -o simple --timeout 500ms member list 2>/dev/null |
        sed -nE 's/^ *([0-9]+) .*/\1/p')
    _lockctl_offer "${ids[@]}"
}

# Offers the names of the group's cells.  $@ is lockctl with its options.
_lockctl_offer_cells() {
    local -a cells
    mapfile -t cells < <("$@" -o simple --timeout 500ms get .group 2>/dev/null |
        sed -nE 's/^cell ([^ ]+) .*/\1/p')
    _lockctl_offer "${cells[@]}"
}

# Offers the top-level names that a cell of a group may have.  $@ is lockctl with its options.
_lockctl_offer_tops() {
    local name
    while IFS= read -r name; do
        printf -v name %q "${name%/}"
        [[ $name == acl || $name == .group ]] || _lockctl_offer "$name"
    done < <("$@" -o simple --timeout 500ms ls 2>/dev/null)
}

# Offers arguments for the option that _lockctl_find_option found.  $@ is lockctl with its options.
_lockctl_offer_argument() {
    # shellcheck disable=SC2086 # `choices` is a list of words.
    _lockctl_offer $choices
    case $kind in
        file) _filedir ;;
        folder) _filedir -d ;;
        node) _lockctl_offer_names any "$@" ;;
        acl) _lockctl_offer_acls "$@" ;;
    esac
}

# Offers the next operand.  $1 is the command with the operands that it has already.  The rest
# is lockctl with its options.
_lockctl_offer_operand() {
    case $1 in
        fence | backup | import | export\ * | txn) _filedir ;;
        settings) _lockctl_offer history= ;;
        sessions\ *) ;;
        'cert revoke'*) _filedir ;;
        'member promote' | 'member remove' | 'member replace' | transfer)
            _lockctl_offer_members "${@:2}" ;;
        'group move' | 'group pin' | 'group show') _lockctl_offer_tops "${@:2}" ;;
        'group remove'*) _lockctl_offer_cells "${@:2}" ;;
        'group move '* | 'group pin '*)
            [[ ${#operands[@]} -ne 2 || ${options[*]} == *--remove* ]] ||
                _lockctl_offer_cells "${@:2}"
            ;;
        'acl ls') _lockctl_offer_acls "${@:2}" ;;
        check | status | health | top | whoami | fence\ * | backup\ * | member\ * | transfer\ * | \
            settings\ * | txn\ * | quota\ * | cert\ * | credential\ * | znode\ *) ;;
        'acl get' | 'acl set') _lockctl_offer_names any "${@:2}" ;;
        acl\ grant\ * | acl\ revoke\ *) ;;
        ls | mkdir | quota | 'acl grant' | 'acl revoke') _lockctl_offer_names directory "${@:2}" ;;
        mkdir\ *) _lockctl_offer_names directory "${@:2}" ;;
        rm\ * | cp\ * | mv\ *) _lockctl_offer_names any "${@:2}" ;;
        setup | setup\ *) ;;
        import\ *\ *) ;;
        import\ *) _lockctl_offer_names any "${@:2}" ;;
        put\ * | create\ * | elect\ * | open\ *)
            if [[ $1 == put\ /ls/* && $((${#operands[@]} % 2)) -eq 0 ]]; then
                cur=/${cur#/} # Another NAME must be a whole one.
                _lockctl_offer_names any "${@:2}"
            elif [[ $cur == @* ]]; then
                mapfile -t COMPREPLY < <(compgen -P @ -f -- "${cur#@}")
            fi
            ;;
        *\ *) ;;
        *) _lockctl_offer_names any "${@:2}" ;;
    esac
}

# How many operands stand before the CMD of command $1, which needs no -- there.
_lockctl_operands_before_cmd() {
    case $1 in
        lock) echo 1 ;;
        elect) echo 2 ;;
        *) echo 99 ;;
    esac
}

_lockctl() {
    # shellcheck disable=SC2034 # _init_completion sets all four.
    local cur prev words cword
    _init_completion -n =: || return
    local command='' owner argument kind choices i word before_cmd=99
    local -a tool=("${words[0]}") operands=() options=() given
    for ((i = 1; i < cword; i++)); do
        word=${words[i]}
        if [[ $word == -- || ($word != -* && ${#operands[@]} -eq $before_cmd) ]]; then
            [[ $word != -- ]] || ((i++))
            case $command in lock | elect | open | watch) _command_offset "$i" ;; esac
            return
        elif [[ $word == -* ]]; then
            # An option of the command hides a global option of the same name.
            for owner in $command lockctl; do
                ! _lockctl_find_option "$owner" "${word%%=*}" || break
            done
            options+=("${word%%=*}")
            given=("$word")
            if [[ $word != *=* && $argument ]]; then
                if ((++i == cword)); then
                    _lockctl_offer_argument "${tool[@]}"
                    return
                fi
                given+=("${words[i]}")
            fi
            [[ $owner != lockctl ]] || tool+=("${given[@]}")
        elif [[ $command ]]; then
            operands+=("$word")
        elif [[ " ${_lockctl_commands[*]} help " == *" $word "* ]]; then
            command=$word
            before_cmd=$(_lockctl_operands_before_cmd "$command")
        else
            return
        fi
    done
    if [[ $cur == --*=* ]]; then
        word=${cur%%=*}
        cur=${cur#*=}
        for owner in $command lockctl; do
            ! _lockctl_find_option "$owner" "$word" || break
        done
        _lockctl_offer_argument "${tool[@]}"
    elif [[ $cur == -* ]]; then
        for owner in $command lockctl; do
            _lockctl_offer_options "$owner" "${operands[0]}" "${options[@]}"
        done
    elif [[ ${#operands[@]} -eq $before_cmd ]]; then
        _command_offset "$cword"
    elif [[ -z $command || $command == help ]]; then
        _lockctl_offer "${_lockctl_commands[@]}"
    elif [[ ${#operands[@]} -eq 0 && ${_lockctl_verbs[$command]} ]]; then
        # shellcheck disable=SC2086 # The verbs are a list of words.
        _lockctl_offer ${_lockctl_verbs[$command]}
    else
        _lockctl_offer_operand "$command${operands[*]:+ ${operands[*]}}" "${tool[@]}"
    fi
    __ltrim_colon_completions "$cur"
}

complete -F _lockctl lockctl
