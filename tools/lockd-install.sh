#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# lockd-install -- installs or updates a replica from a folder of `lockctl setup`.
#
# All checks come before the first change.  The file has-store records that a store was made on
# this machine, so that its replica never gets a second one.
set -eu
umask 027
export LC_ALL=C
unset LOCKD_CREDENTIAL_FILE LOCKD_TLS_NAME LOCKD_OUTPUT LOCKD_VERBOSE CDPATH

usage() {
    cat <<'EOF'
Usage: lockd-install [--root DIR] [--restore BACKUP [--revoke-credentials]
                     [--group NAME]] [--force] FOLDER
Install and start the replica of a FOLDER that lockctl setup has written, or
update its certificates and configuration.  Run it as root.

  --restore BACKUP  create the store from a backup, as the only member of a new cell
  --revoke-credentials
                    with --restore: revoke all credentials of the backup
  --group NAME      with --restore: the cell was in this group, even if the backup is older
  --root DIR        put all files below DIR, owned by you
  --force           skip the checks of machine, ports, the folder's age and certificates
EOF
}

die() {
    echo "lockd-install: $*" >&2
    exit 1
}

misused() {
    echo "lockd-install: $*; see lockd-install --help" >&2
    exit 64
}

# Prints field $2 of the manifest $1, if it has only the characters $3.
field() {
    sed -n "s/^$2=\([$3]\{1,\}\)\r\{0,1\}\$/\1/p" "$1" | head -n 1 | grep . ||
        die "$1 has no valid \"$2\"; write the folder again with lockctl setup --update"
}

# Prints which replica of which cell a manifest is for.
identity() {
    echo "$(field "$1" setup 0-9a-f)/$(field "$1" replica 0-9)"
}

data_dir() {
    sed -n 's/.*"data_dir" *: *"\([^"]*\)".*/\1/p' "$1"
}

has_store() {
    [ -e "$1/store.db" ] || [ -e "$1/store.db.rescued" ]
}

as_service() {
    if [ -n "$root" ]; then
        "$@"
    else
        setpriv --reuid lockd --regid lockd --init-groups "$@"
    fi
}

is_active() {
    [ -d "$root/run/systemd/system" ] && systemctl is-active --quiet "$unit"
}

# Prints the status of each replica on a line, as seen with the certificates in folder $1.  Starts
# with the endpoints $2, and omits the endpoint $3.  The file $4, if given, replaces ca.pem.
ask() {
    others=$(echo "$2" | tr , '\n' | sort -u | grep -vxF "$3") || return 0
    lockctl --endpoints "$(echo "$others" | paste -sd ,)" --timeout 5s -o json \
        --ca "${4:-$1/ca.pem}" --cert "$1/replica.pem" --key "$1/replica.key" status 2>/dev/null |
        sed 's/{"endpoint":/\n/g' | awk -F '"' -v own="$3" -v cell="$cell" '
            $4 == "status" && !index($0, "\"cell\":\"" cell "\"") {
                $0 = "\"" $2 "\",\"error\":\"its certificate belongs to a different cell\""
                $0 = $0 ",\"certificate_refused\":true"
            }
            /^"/ && $2 != own'
}

ask_others() {
    ask "$1" "$endpoints" "$endpoint"
}

refusals() {
    grep '^"[^"]*","error":.*"certificate_refused":true'
}

first_error() {
    sed -n '1s/^"\([^"]*\)","error":"\([^"]*\).*/\1: \2/p'
}

# ------------------------------------------------------------------------ staging

# Whether the kernel takes an IPv4 address for one of its own, or doesn't tell.
is_own_address() {
    [ ! -r /proc/net/fib_trie ] || awk -v address="$1" '
        function prefix(text, bits, byte) {
            split(text, byte, ".")
            text = ((byte[1] * 256 + byte[2]) * 256 + byte[3]) * 256 + byte[4]
            return int(text / 2 ^ (32 - bits))
        }
        $1 == "|--" { network = $2 }
        $3 == "LOCAL" { own += prefix(network, substr($1, 2)) == prefix(address, substr($1, 2)) }
        END { exit !own }' /proc/net/fib_trie
}

is_own_ipv6_address() {
    [ -r /proc/net/if_inet6 ] && awk -v address="$1" '
        BEGIN {
            count = split(address, group, ":")
            for (i = 1; i <= count; i++) groups += group[i] != ""
            for (i = 1; i <= count; i++)
                if (group[i] != "") digits = digits substr("0000" group[i], length(group[i]) + 1)
                else for (; groups < 8; groups++) digits = digits "0000"
        }
        { own += $1 "" == digits }
        END { exit !own }' /proc/net/if_inet6
}

# $1 is the host of an endpoint.
is_this_machine() {
    case $1 in
    \[*) addresses=$(echo "$1" | tr -d '[]') ;;
    *[!0-9.]*) addresses=$(getent ahosts "$1" 2>/dev/null | awk '$2 == "STREAM" { print $1 }') ;;
    *) addresses=$1 ;;
    esac
    for address in $addresses; do
        case $address in
        *:*) ! is_own_ipv6_address "$address" || return 0 ;;
        *) ! is_own_address "$address" || return 0 ;;
        esac
    done
    return 1
}

# Prints the folder's configuration, adapted to this machine.
adapted_config() {
    host=${endpoint%:*}
    absent=none # An address on which this machine can't listen for IPv4.
    case $host in
    \[*) ;;
    *[!0-9.]*) [ "$(cat /proc/sys/net/ipv6/bindv6only 2>/dev/null)" = 0 ] || absent='\[::\]' ;;
    *) is_own_address "$host" || absent=$host ;;
    esac
    [ "$absent" != "$host" ] ||
        echo "lockd-install: this machine lacks the address $host, as behind NAT," \
            "so the replica listens on all interfaces" >&2
    tr -d '\r' <"$folder/lockd.json" |
        sed -E -e "s#(\"(listen|listen_peer|http)\": \")$absent:#\\10.0.0.0:#g" \
            -e "s#\"/(etc|var/lib|var/log)/lockd/#\"$root/\\1/lockd/#g"
}

stage_files() {
    (umask 022 && mkdir -p "$root/etc/lockd" "$root/var/lib" "$root/var/log")
    for path in "$root/var/lib/lockd" "$root/var/log/lockd"; do
        [ -d "$path" ] || { mkdir "$path" && { [ -n "$root" ] || chown lockd:lockd "$path"; }; }
    done
    stage=$(mktemp -d "$root/etc/lockd/.install.XXXXXX")
    trap 'rm -rf "$stage"' EXIT
    trap 'exit 130' HUP INT TERM
    for name in $copied; do
        cat "$folder/$name" >"$stage/$name"
    done
    adapted_config >"$stage/lockd.json"
    printf "%s='%s'\n" LOCKD_ENDPOINTS "$endpoints" LOCKD_CA "$files/ca.pem" \
        LOCKD_CERT "$files/replica.pem" LOCKD_KEY "$files/replica.key" >"$stage/lockctl.env"
    chmod 750 "$stage"
    [ -n "$root" ] || chgrp -R lockd "$stage"
}

# ------------------------------------------------------------------------- checks

# $1 is the file, $2 its name for messages, and $3 where to correct it.
check_config() {
    sed "s#\"$files/#\"$stage/#g" "$1" >"$stage/check.json"
    [ -n "$root" ] || chgrp lockd "$stage/check.json"
    status=0
    said=$(as_service lockd --config "$stage/check.json" --check-config 2>&1) || status=$?
    echo "$said" | sed -e '/^ok$/d' -e "s#$stage/check.json#$2#g" -e "s#$stage/##g" >&2
    [ "$status" = 0 ] || die "nothing is installed; correct $3"
}

replacement_command() {
    echo "lockctl setup --dir DIR --remove $endpoint --add $endpoint"
}

refuse_second_store() {
    die "replica $replica has had a store ($1), which isn't in $store. If its disk isn't" \
        "mounted, mount it. If it is lost, this id can't be used again; create a folder for a new" \
        "one: $(replacement_command)"
}

dropped_cas() {
    sed -n 's|^dropped_ca=\([A-Za-z0-9+/=]*\).*|\1|p' "$manifest" | while read -r ca; do
        printf '%s\n' '' '-----BEGIN CERTIFICATE-----' "$ca" '-----END CERTIFICATE-----'
    done | fold -w 64
}

# Also asks the hosts that lockctl setup has dropped, because a restore begins with dropping them.
check_old_cell_is_down() {
    asked=$(sed -n 's/^dropped=\([][a-z0-9_.:-]*\).*/\1/p' "$manifest"; echo "$endpoints")
    answers=$(ask "$stage" "$asked" "$endpoint")
    ! echo "$answers" | grep -q '"serving":true' ||
        die "the cell $cell is still serving; a restored one would grant the same locks. If" \
            "lockctl setup has dropped its hosts, deliver no folder to them, and follow the" \
            "steps that it printed to undo the change"
    [ -z "$force" ] || return 0
    # It may be in an election, and otherwise has newer data than the backup.
    running=$(echo "$answers" | grep -m 1 '"cell_id":"0*[1-9a-f]' | cut -d '"' -f 2)
    [ -z "$running" ] ||
        die "a replica of the cell $cell is still running at $running. If its cell gets a master" \
            "again, a restored one would grant the same locks. Recover the cell from that" \
            "replica, which loses less, or stop all old replicas and repeat this command"
    check_no_host_refuses "$answers"
    unverified=$(echo "$answers" | refusals | cut -d '"' -f 2)
    [ -z "$unverified" ] || check_unverified_hosts "$unverified"
}

# Such a replica has a certificate of this cell's CA, but may not trust the CA's successor yet.
check_no_host_refuses() {
    refusal=$(echo "$1" | grep -F "refuses this side's certificate" | first_error)
    [ -z "$refusal" ] ||
        die "can't ask whether the cell $cell is still serving: $refusal. Stop all of its" \
            "replicas. If that one belongs to a different cell, use --force"
}

# The hosts $1 may have missed a change of the CA.  A dropped CA's key may have leaked, so these
# answers can only refuse a restore, and --force overrides them.
check_unverified_hosts() {
    { cat "$stage/ca.pem" && dropped_cas; } >"$stage/all-cas"
    answers=$(ask "$stage" "$1" "$endpoint" "$stage/all-cas")
    master=$(echo "$answers" | grep -m 1 '"serving":true' | cut -d '"' -f 2)
    [ -z "$master" ] ||
        die "the cell $cell is still serving at $master, with a CA that was dropped; a restored" \
            "one would grant the same locks. Deliver no folder to its hosts. To restore it" \
            "anyway, first stop all of its replicas. If that is a different cell, use --force"
    check_no_host_refuses "$answers"
    # A different cell may have taken the address, so this is no reason to refuse.
    refusal=$(echo "$answers" | refusals | grep -vF 'belongs to a different cell' | first_error)
    [ -z "$refusal" ] ||
        echo "lockd-install: warning: can't identify $refusal. If that is a replica of the old" \
            "cell $cell, stop one of the two cells now, or both will grant the same locks" >&2
}

# The machine may have been installed again, so only the cell knows.  A cell forms with the
# stores of all founders, and a replica that joins gets its vote with a store.
check_never_had_store() {
    # A replica that hasn't joined yet lists all its peers as voters.
    answers=$(ask_others "$stage" | sed '/"cell_id":"0*"/d')
    if [ "$(cat "$files/has-store" 2>/dev/null)" = "$own" ]; then
        refuse_second_store "on this machine"
    elif [ -n "$existing" ]; then
        refuse_second_store "before lockctl setup took its cell over"
    elif [ "$joins" = no ]; then
        ! echo "$answers" | grep -q '"cell_id":"0*[1-9a-f]' ||
            refuse_second_store "its cell has formed"
    elif echo "$answers" | grep -o "{\"id\":$replica,\"peer\":[^}]*" |
        grep -qv '"learner":true'; then
        refuse_second_store "it is a voter"
    elif echo "$answers" | grep -o "{\"id\":$replica,\"peer\":[^}]*" |
        grep -q '"read_replica":true.*"durable_slot"'; then
        refuse_second_store "it has run as a read replica"
    fi
    refusal=$(echo "$answers" | refusals | first_error)
    [ -z "$refusal" ] || [ -n "$force" ] ||
        die "can't ask whether replica $replica has had a store: $refusal. If another cell" \
            "needs that port, give lockctl setup a different one, as HOST:PORT. Otherwise copy" \
            "the newest folder, or stop the replica of an earlier cell there"
}

# Behind NAT, a machine has none of the cell's addresses.
check_right_machine() {
    ! is_this_machine "${endpoint%:*}" || return 0
    for other in $(echo "$endpoints" | tr , ' '); do
        ! is_this_machine "${other%:*}" ||
            die "$folder is for ${endpoint%:*}, but this machine is ${other%:*};" \
                "copy this machine's folder"
    done
}

# Whether a hand-made configuration is for the folder's replica.
is_own_config() {
    [ -e "$config" ] && [ "$(data_dir "$config")" = "$store" ] &&
        tr -d ' \t\r\n' <"$config" | grep -F "\"cell\":\"$cell\"" |
        grep -q "\"replica\":${replica}[,}]"
}

# This machine has no files of this replica.
check_place_is_free() {
    if [ -n "$existing" ] && has_store "$store"; then
        is_own_config ||
            die "$config isn't the configuration of replica $replica, whose store is $store. Is" \
                "this the right machine? If so, move that configuration there, and run it as" \
                "$unit; or repeat lockctl setup --existing with each file named as on its host"
        return
    fi
    if [ -e "$config" ]; then
        if has_store "$(data_dir "$config")" || is_active; then
            die "$config belongs to a different replica, and $folder is for $endpoint. Is this" \
                "the right machine? Only if the other replica is no longer a member, stop it" \
                "(systemctl stop $unit) and delete its store, $(data_dir "$config")"
        fi
    fi
    if has_store "$store" &&
        ! lockdump --meta "$store" | head -n 2 | tr '\n' ' ' |
        grep -q "^cell $cell .* replica $replica "; then
        die "the store in $store doesn't belong to replica $replica of the cell $cell"
    fi
}

listened_on() {
    grep -oE '"(listen|listen_peer|http)" *: *"[^"]*"' "$1" | cut -d '"' -f 4
}

# A replica that is stopped needs its ports again.
check_ports_are_free() {
    for other in "$root"/etc/lockd/*.json; do
        if [ "$other" = "$config" ] || [ ! -f "$other" ] || ! has_store "$(data_dir "$other")"; then
            continue
        fi
        for taken in $(listened_on "$other"); do
            for wanted in $(listened_on "$stage/lockd.json"); do
                [ "${wanted##*:}" = "${taken##*:}" ] || continue
                case " $wanted $taken" in
                " $taken $taken" | *' [::]:'* | *' 0.0.0.0:'*)
                    die "the replica of $other uses the port ${taken##*:}; give lockctl setup" \
                        "a different one, as HOST:PORT. Only if that replica is no longer needed," \
                        "stop it and delete its store, $(data_dir "$other")"
                    ;;
                esac
            done
        done
    done
}

check_not_older() {
    [ "$(field "$files/manifest" setup 0-9a-f)" != "$setup" ] ||
        [ "$(field "$files/manifest" version 0-9)" -le "$version" ] ||
        die "$folder is older than the installed one, and may undo a revocation; copy it again"
}

# Prints a checksum for each CA of the file $1, the newest first.
list_cas() {
    [ -f "$1" ] || return 0
    tr -d ' \r\n' <"$1" | grep -o 'BEGINCERTIFICATE-----[^-]*' | while read -r ca; do
        echo "$ca" | sha256sum | cut -d ' ' -f 1
    done
}

# An old copy of the cell's folder gets a new version when it is used, so only the contents tell.
check_readmits_nobody() {
    if [ -f "$files/dropped-cas" ] && list_cas "$stage/ca.pem" |
        grep -vxF "$(list_cas "$files/ca.pem")" | grep -qxFf "$files/dropped-cas"; then
        die "$folder trusts a CA that was dropped, so it may come from an old copy of the cell's" \
            "folder. Use the newest copy, or repeat lockctl cert drop-old-ca and lockctl setup" \
            "--update in this one. To trust that CA again, use --force"
    fi
    check_keeps_revocations "$files/crl.pem"
    check_keeps_revocations "$files/earlier-crl.pem"
}

check_keeps_revocations() {
    [ -f "$1" ] || return 0
    status=0
    said=$(lockctl cert --dir "$stage" check-crl "$1" 2>&1) || status=$?
    case $status in
    0) ;;
    65)
        die "$folder would undo a revocation, so it may come from an old copy of the cell's" \
            "folder DIR. Copy $1 to that machine as FILE, run lockctl cert --dir" \
            "DIR/tls merge-crl FILE and lockctl setup --dir DIR --update, and deliver again." \
            "To undo the revocation, use --force"
        ;;
    # A delivery must be able to replace a damaged list.
    *) echo "lockd-install: can't tell whether $folder undoes a revocation: $said" >&2 ;;
    esac
}

replica_ids() {
    sed -n 's/.*"cell_id":"[0-9a-f]*","replica":\([0-9]*\),.*/\1/p'
}

installed_endpoints() {
    field "$files/manifest" endpoints '][a-z0-9_.:,-'
}

# Like ask_others with the installed certificates, but includes this replica and those that the
# folder drops, and omits removed ones.  A replica that was removed while it was down still lists
# itself, so the master's list counts, or else the lists of the replicas that the folder keeps.
ask_members() {
    answers=$(ask "$files" "$endpoints,$(installed_endpoints)" '')
    lists=$(echo "$answers" | grep '"serving":true' | grep '{"id":[0-9]*,"peer":') ||
        lists=$(echo "$answers" | while read -r answer; do
            ! is_kept "$(echo "$answer" | replica_ids)" || echo "$answer"
        done | grep '{"id":[0-9]*,"peer":') || lists=''
    echo "$answers" | while read -r answer; do
        case $lists in
        '' | *"{\"id\":$(echo "$answer" | replica_ids),\"peer\":"*) echo "$answer" ;;
        esac
    done
}

is_kept() {
    grep -q "\"$1\" *: *\"" "$stage/lockd.json"
}

# The folder revokes the replicas that it drops, which would cut members off.  This machine's
# files may never have named them, but its own replica does.
check_dropped_have_left() {
    gone=$(installed_endpoints | tr , '\n' | grep -vxF "$(echo "$endpoints" | tr , '\n')") ||
        ! cmp -s "$stage/crl.pem" "$files/crl.pem" || return 0
    members=$(ask_members)
    for id in $(echo "$members" | replica_ids); do
        [ "$id" -le "${last_id:-$id}" ] ||
            die "$folder doesn't know replica $id, which is running, so it comes from an old" \
                "copy of the cell's folder. Repeat there the lockctl setup --add and --remove" \
                "commands since the copy; or use --force"
        is_kept "$id" ||
            die "$folder drops replica $id, which is still running. First take it out of the cell" \
                "with lockctl member remove or replace, and stop it; or use --force"
    done
    for address in $gone; do
        id=$(echo "$members" | grep -F "\"$address\",\"status\"" | replica_ids)
        [ -z "$id" ] ||
            die "$folder gives the id $id to a different host, but that replica is running at" \
                "$address. Start again from the old copy of the cell's folder, and first repeat" \
                "there the lockctl setup commands since that copy; or use --force"
    done
}

# lockctl setup can't revoke a replica that was added after its folder was copied.  The installed
# configuration may be the last record of that replica.
check_knows_replicas() {
    [ -f "$files/lockd.json" ] || return 0
    id=$(sed -n 's/^ *"\([0-9]\{1,5\}\)": ".*/\1/p' "$files/lockd.json" | sort -n | tail -n 1)
    [ "${id:-0}" -le "${last_id:-${id:-0}}" ] ||
        die "$folder comes from an old copy DIR of the cell's folder, which doesn't know the" \
            "replicas after $last_id, up to $id, and so can't revoke them. Repeat in DIR the" \
            "lockctl setup --add and --remove commands since the copy. If you can't, and none of" \
            "these replicas is a member, set last_id in DIR/cell.json to $id, and revoke each:" \
            "lockctl cert --dir DIR/tls revoke lockd://$cell/replica/$id; or use --force"
}

# With a read-only certificate, a voter's votes wouldn't count.
check_stays_voter() {
    ! grep -q '^read_replica=yes' "$manifest" || grep -q '^read_replica=yes' "$files/manifest" ||
        die "$folder has a read-only certificate, so it comes from a copy DIR of the cell's" \
            "folder that predates this replica's promotion. Repeat that: lockctl setup --dir DIR" \
            "--promote $endpoint; or use --force"
}

# During a change of the CA, each step must be complete on all machines before the next begins.
check_others_agree() {
    cmp -s "$stage/ca.pem" "$files/ca.pem" && cmp -s "$stage/replica.pem" "$files/replica.pem" &&
        return
    refused=$(ask_others "$stage" | refusals) || return 0
    refusal=$(ask_members | sed -n 's/^\("[^"]*",\)"status":.*/\1/p' |
        while read -r accepting; do echo "$refused" | grep -F "$accepting" || true; done |
        first_error)
    [ -z "$refusal" ] ||
        die "these certificates would cut this replica off from $refusal. Finish the previous" \
            "step of the CA change on all hosts first, or accept an outage with --force"
}

# Prints the existing files of the kind $1, such as crl, that the new configuration no longer names.
dropped_files() {
    grep -o "\"$1\" *: *\"[^\"]*" "$config" | cut -d '"' -f 4 | sort -u | while read -r path; do
        grep -qF "\"$path\"" "$stage/lockd.json" || [ ! -f "$path" ] || echo "$path"
    done
}

# The first delivery to a replica that was configured by hand must admit the same certificates.
check_takeover() {
    while read -r path; do
        ! list_cas "$path" | grep -qvxF "$(list_cas "$stage/ca.pem")" ||
            die "$path trusts a CA that $folder lacks. Give lockctl setup --ca-from the cell's" \
                "CA, and add any other CAs to its ca.pem; or drop them with --force"
    done <<EOF
$(dropped_files ca)
EOF
    while read -r path; do
        check_keeps_revocations "$path"
    done <<EOF
$(dropped_files crl)
EOF
    issued=$(sed -n 's/^issued=//p' "$manifest" | tr -d '\r')
    while read -r path; do
        [ -z "$path" ] || tr -d ' \r\n' <"$path" | grep -qF "$issued" ||
            die "lockctl setup doesn't know the certificate $path, so it couldn't revoke it" \
                "for replicas before 0.5.0. If --ca-from was an old copy, it may lack others" \
                "too, so start again with the newest copy. Otherwise find this replica's" \
                "tls/NAME.pem in the cell's folder DIR, append the certificate to" \
                "tls/NAME.superseded, run lockctl setup --dir DIR --update, and deliver again"
    done <<EOF
$(dropped_files cert)
EOF
    refusal=$(ask_others "$stage" | refusals | first_error)
    [ -z "$refusal" ] ||
        die "these certificates would cut this replica off from $refusal. First make all hosts" \
            "trust the CA of lockctl setup, or accept an outage with --force"
}

# ------------------------------------------------------------------------ changes

without_peers() {
    grep -v '^ *"[0-9]*": "' "$1" || true
}

# Renames a file to the first free name of $1.old, $1.old.2 and so on.
set_aside() {
    kept=$1.old number=1
    while [ -e "$kept" ] || [ -L "$kept" ]; do
        number=$((number + 1))
        kept=$1.old.$number
    done
    mv "$1" "$kept"
    echo "lockd-install: the earlier $1 is kept as $kept" >&2
}

# A folder whose newest CA is an older one of this machine is a step back, and drops nothing.  The
# newer CA may return, so its revocations are kept.
record_dropped_cas() {
    trusted=$(list_cas "$stage/ca.pem")
    [ -z "$force" ] || rm -f "$files/earlier-crl.pem"
    if list_cas "$files/ca.pem" | sed 1d | grep -qxF "$(echo "$trusted" | head -n 1)"; then
        [ -n "$force" ] || [ ! -f "$files/crl.pem" ] ||
            cat "$files/crl.pem" >>"$files/earlier-crl.pem"
        return
    fi
    dropped=$(list_cas "$files/ca.pem" | grep -vxF "$trusted") || return 0
    echo "$dropped" >>"$files/dropped-cas"
    sync "$files/dropped-cas"
}

# Prints the checksums of the named files in the folder $1.
checksums() {
    (cd "$1" && shift && sha256sum "$@")
}

# $files/installed has the checksums of all files that were ever installed.  Release 0.4.0 wrote no
# such list, so its keys and certificates can't be told from an operator's.
record_installed() {
    for name in lockd.json lockctl.env manifest; do
        [ -e "$files/installed" ] || [ ! -e "$files/manifest" ] || [ ! -e "$files/$name" ] ||
            checksums "$files" "$name"
    done >"$stage/installed"
    [ ! -e "$files/installed" ] || cat "$files/installed" >>"$stage/installed"
    for name in lockd.json lockctl.env $copied; do
        checksums "$stage" "$name"
    done | sort -u -o "$stage/installed" - "$stage/installed"
    sync "$stage/installed"
    mv "$stage/installed" "$files/installed"
}

# $files/lockd.json is the configuration as it was installed, by which an edit shows.
install_files() {
    mkdir -p "$files"
    [ -n "$root" ] || chgrp lockd "$files"
    if [ -n "$edited" ] && ! cmp -s "$stage/lockd.json" "$files/lockd.json"; then
        cp -p "$stage/lockd.json" "$config.new"
        echo "lockd-install: $config was edited on this machine, and is kept; take the changes" \
            "from $config.new" >&2
    elif [ -z "$edited" ]; then
        if [ -n "$known$existing" ] && [ -e "$config" ] && is_active &&
            [ "$(without_peers "$config")" != "$(without_peers "$stage/lockd.json")" ]; then
            restart=yes
            touch "$files/reconfigured"
        fi
        [ -n "$known" ] || [ ! -e "$config" ] || set_aside "$config"
        cp -p "$stage/lockd.json" "$stage/config"
        mv "$stage/config" "$config"
    fi
    [ -z "$known" ] || record_dropped_cas
    record_installed
    for name in lockd.json lockctl.env $copied; do
        if ! cmp -s "$stage/$name" "$files/$name"; then
            [ ! -e "$files/$name" ] ||
                grep -qxF "$(checksums "$files" "$name")" "$files/installed" ||
                set_aside "$files/$name"
            sync "$stage/$name"
            mv "$stage/$name" "$files/$name"
        fi
    done
    sync "$config" "$files"
}

make_store() {
    if [ -n "$backup" ]; then
        # The service may be unable to read the backup.
        report=$(lockd restore "$backup" ${revoke:+--revoke-credentials} \
            ${group:+"--group=$group"} --config "$config")
        printf '%s\n' "$report" | sed '/^Next:/,$d'
        [ "$endpoints" = "$endpoint" ] ||
            echo "The keys of the old cell's other hosts are still valid; drop those hosts with" \
                "lockctl setup --remove."
        echo "Next: add hosts with lockctl setup --add.  If replica $replica was in the old cell" \
            "too, a lost machine or disk still has its key.  In that case, replace this replica" \
            "once the cell has three voters: $(replacement_command)"
    elif [ "$joins" = yes ]; then
        as_service lockd init --join --config "$config" >/dev/null
    else
        as_service lockd init --config "$config" >/dev/null
    fi
}

# A replica creates its socket when it starts.
needs_restart() {
    [ -n "$restart" ] ||
        find "$files/reconfigured" -newer "$store/lockd.sock" 2>/dev/null | grep -q .
}

# An update doesn't start a replica that an operator has stopped.
start_or_reload() {
    done="replica $replica of the cell $cell is ${fresh:+installed}${ran:+up to date}"
    if [ ! -d "$root/run/systemd/system" ]; then
        echo "$done; ${ran:+unless it is running, }start it: ${run_as}lockd --config $config"
    elif [ -n "$fresh" ]; then
        systemctl enable --quiet --now "lockd-backup@$instance.timer" ||
            echo "lockd-install: no backups will be made, because their timer doesn't start" >&2
        systemctl enable --quiet --now "$unit" ||
            die "$done, but doesn't start; see: journalctl -u $unit"
        echo "$done, and runs as $unit"
    elif is_active; then
        systemctl reload "$unit"
        echo "$done, and runs as $unit"
        ! needs_restart ||
            echo "its configuration has changed; when lockctl health exits with 0:" \
                "systemctl restart $unit"
    else
        echo "$done, but isn't running; start it and its backups:" \
            "systemctl enable --now $unit lockd-backup@$instance.timer"
    fi
}

# --------------------------------------------------------------------------- main

root='' backup='' revoke='' group='' force='' folder=''
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage && exit ;;
    --force) force=yes ;;
    --revoke-credentials) revoke=yes ;;
    --root=?*) root=${1#*=} ;;
    --restore=?*) backup=${1#*=} ;;
    --group=?*) group=${1#*=} ;;
    --root | --restore | --group)
        [ -n "${2:-}" ] || misused "$1 needs an argument"
        case $1 in --root) root=$2 ;; --restore) backup=$2 ;; *) group=$2 ;; esac
        shift
        ;;
    -*) misused "unknown option" ;;
    *)
        [ -z "$folder" ] || misused "expected one FOLDER"
        folder=$1
        ;;
    esac
    shift
done
[ -n "$folder" ] || misused "FOLDER is missing"
[ -z "$revoke" ] || [ -n "$backup" ] || misused "--revoke-credentials needs --restore"
[ -z "$group" ] || [ -n "$backup" ] || misused "--group needs --restore"
[ -d "$folder" ] || die "FOLDER isn't a folder"
copied='ca.pem crl.pem replica.key replica.pem manifest'
for name in $copied lockd.json; do
    if [ ! -f "$folder/$name" ] || [ ! -r "$folder/$name" ]; then
        die "can't read $folder/$name; give the folder that lockctl setup wrote for this host"
    fi
done
for program in lockd lockdump lockctl; do
    command -v "$program" >/dev/null || die "$program isn't installed, or not in PATH"
done
[ -z "$backup" ] || [ "$backup" = - ] || [ -r "$backup" ] || die "can't read $backup"

run_as=''
[ -z "$root" ] || root=$(realpath -m -- "$root")
root=${root%/}
case $root in
*[\"\'\\#\&\[*[:cntrl:]]*) misused "the path of --root can't have quotes, or any of \\ # & [ *" ;;
'')
    [ "$(id -u)" = 0 ] || die "run it as root, or install below a folder of yours with --root"
    id lockd >/dev/null 2>&1 || die "there is no user lockd; create it: useradd --system -U lockd"
    run_as='setpriv --reuid lockd --regid lockd --init-groups '
    ;;
esac

manifest=$folder/manifest
cell=$(field "$manifest" cell a-z0-9_.-)
setup=$(field "$manifest" setup 0-9a-f)
version=$(field "$manifest" version 0-9)
replica=$(field "$manifest" replica 0-9)
instance=$(field "$manifest" instance a-z0-9_.-)
joins=$(field "$manifest" joins a-z)
endpoint=$(field "$manifest" endpoint '][a-z0-9_.:-')
endpoints=$(field "$manifest" endpoints '][a-z0-9_.:,-')
case $instance/$joins in
[!.]*/yes | [!.]*/no) ;;
*) die "$manifest is damaged; write the folder again with lockctl setup --update" ;;
esac
own=$setup/$replica
unit=lockd@$instance
files=$root/etc/lockd/$instance
config=$files.json
existing=$(sed -n 's/^existing=yes.*/yes/p' "$manifest")
# Folders of 0.4.0 lack this field.
last_id=$(sed -n 's/^last_id=\([0-9]\{1,5\}\)\r\{0,1\}$/\1/p' "$manifest")
# The packages' unit lockd is lockd@lockd under a shorter name.
[ -z "$existing" ] || [ "$instance" != lockd ] || is_active || unit=lockd

known='' edited='' restart=''
[ ! -f "$files/manifest" ] || [ "$(identity "$files/manifest")" != "$own" ] || known=yes
[ -n "$known$force" ] || check_right_machine
stage_files
[ -z "$known" ] || [ ! -e "$config" ] || cmp -s "$config" "$files/lockd.json" ||
    cmp -s "$config" "$stage/lockd.json" || edited=yes
if [ -n "$edited" ]; then
    check_config "$config" "$config" "$config, or delete it"
    store=$(data_dir "$config")
else
    check_config "$stage/lockd.json" lockd.json \
        "settings.json or the certificates, and run lockctl setup --update"
    store=$(data_dir "$stage/lockd.json")
fi
[ -n "$force" ] || [ ! -f "$files/manifest" ] || check_not_older
[ -n "$known" ] || check_place_is_free
[ -n "$known$force" ] || check_ports_are_free
[ -n "$force" ] || check_readmits_nobody
if has_store "$store"; then
    [ -z "$backup" ] ||
        die "$store already has a store; a backup can't be restored over one. If you made that" \
            "store by mistake, and it has never served, stop its replica and delete it"
    if [ -z "$force" ] && [ -n "$known" ]; then
        check_dropped_have_left
        check_others_agree
    elif [ -z "$force" ] && [ -n "$existing" ]; then
        check_takeover
    fi
elif [ -n "$backup" ]; then
    check_old_cell_is_down
else
    check_never_had_store
fi
if [ -z "$force" ] && [ -n "$known" ]; then
    check_knows_replicas
    check_stays_voter
fi

fresh=yes ran=''
recorded=$(cat "$files/has-store" 2>/dev/null) || true
if has_store "$store" && { [ "$recorded" = "$own" ] || [ -n "$existing" ]; }; then
    fresh='' ran=yes
fi
install_files
has_store "$store" || make_store
if [ "$recorded" != "$own" ]; then
    echo "$own" >"$files/has-store"
    sync "$files/has-store" "$files"
fi
start_or_reload
