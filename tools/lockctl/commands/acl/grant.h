/* SPDX-License-Identifier: Apache-2.0
 *
 * grant.h -- lockctl acl grant and lockctl acl revoke.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_H
#define TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_H

#include "tools/lockctl/cli/options.h"

extern const struct option_row grant_options[], revoke_options[];

enum exit_code acl_grant(struct lockctl *ctl, int argc, char **argv);
enum exit_code acl_revoke(struct lockctl *ctl, int argc, char **argv);

#endif
