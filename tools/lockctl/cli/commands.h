/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.h -- the commands of lockctl.  Each is defined beside its code.
 */
#ifndef TOOLS_LOCKCTL_CLI_COMMANDS_H
#define TOOLS_LOCKCTL_CLI_COMMANDS_H

#include "tools/lockctl/cli/options.h"

extern const struct command get_command, put_command, create_command, mkdir_command, ls_command,
    stat_command, cp_command, mv_command, rm_command, export_command, import_command,
    txn_command, acl_command, lock_command, locks_command, sessions_command, check_command,
    fence_command, open_command, elect_command, observe_command, watch_command, history_command,
    status_command, health_command, top_command, member_command, transfer_command,
    group_command, settings_command, quota_command, backup_command, setup_command, cert_command,
    credential_command, whoami_command, znode_command;

/* All commands, in the order of --help. */
extern const struct command *const commands[];
extern const size_t commands_count;

#endif
