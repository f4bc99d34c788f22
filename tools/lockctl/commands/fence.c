/* SPDX-License-Identifier: Apache-2.0
 *
 * fence.c -- lockctl fence: lets a script refuse stale lock holders.
 *
 * It doesn't use the cell.  Each run opens the fence, which is a file, and closes it again.  If
 * another process has the fence open, lockctl retries.  The script must complete its work
 * before the next check, so it should hold a lock of its own, such as flock(1), over both the
 * check and the work.
 */
#include "libclient/lockd_fence.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/cli/commands.h"

#include <errno.h>
#include <string.h>

enum { RETRY_MS = 10 };

struct check {
    const char *path;
    const char *name; /* With `token` 0 a sequencer, which has both. */
    uint64_t token;
};

static enum lockd_rc open_fence(const struct lockctl *ctl, const char *path,
                                struct lockd_fence **ret_fence)
{
    for (uint64_t waited_ms = 0;; waited_ms += RETRY_MS) {
        const enum lockd_rc rc = lockd_fence_open(path, /* options= */ NULL, ret_fence);
        if (rc != LOCKD_E_LOCKED || waited_ms >= ctl->timeout_ms) {
            return rc;
        }
        clock_sleep_ms(RETRY_MS);
    }
}

static enum exit_code print_verdict(const struct lockctl *ctl, const struct check *c,
                                    enum lockd_rc rc)
{
    switch ((int)rc) {
    case LOCKD_OK:
        return EXIT_DONE;
    case LOCKD_E_STALE:
        print_error(ctl, c->name, "stale: a higher token was accepted before");
        return EXIT_LOST;
    case LOCKD_E_LOCKED:
        print_error(ctl, c->path, "in use by another process");
        return EXIT_AGAIN;
    case LOCKD_E_PROTOCOL:
        print_error(ctl, c->path,
                    "damaged, or not a fence; refuse all requests until you know why");
        return EXIT_OTHER;
    default:
        print_error(ctl, c->path, "%s",
                    rc == LOCKD_E_SYSTEM ? strerror(errno) : lockd_strerror(rc));
        return EXIT_OTHER;
    }
}

static enum exit_code check(const struct lockctl *ctl, const struct check *c)
{
    struct lockd_fence *fence = NULL;
    enum lockd_rc rc = open_fence(ctl, c->path, &fence);
    if (rc != LOCKD_OK) {
        return print_verdict(ctl, c, rc);
    }
    rc = c->token != 0 ? lockd_fence_check(fence, c->name, c->token)
                       : lockd_fence_check_sequencer(fence, c->name);
    enum exit_code code;
    if (rc != LOCKD_E_INVALID) {
        code = print_verdict(ctl, c, rc);
    } else if (c->token != 0) {
        code = usage_error(ctl, "NAME is empty or too long");
    } else {
        code = usage_error(ctl, "the sequencer is not NAME:MODE:TOKEN");
    }
    lockd_fence_close(fence);
    return code;
}

static enum exit_code cmd_fence(struct lockctl *ctl, int argc, char **argv)
{
    parse_no_options(ctl, argc, argv);
    const int count = argc - optind;
    if (count < 2 || count > 3) {
        return usage_error(ctl, "expected FILE NAME TOKEN, or FILE SEQUENCER");
    }
    struct check c = {.path = argv[optind], .name = argv[optind + 1]};
    if (count == 3 && (!parse_number(argv[optind + 2], &c.token) || c.token == 0)) {
        return usage_error(ctl, "the token must be a number above 0");
    }
    return check(ctl, &c);
}

const struct command fence_command = {
    .name = "fence",
    .run = cmd_fence,
    .driver = DRIVER_NONE,
    .forms = {{.operands = "FILE NAME TOKEN"}, {.operands = "FILE SEQUENCER"}},
    .summary = "Refuse a fencing token that is lower than one accepted before.",
    .text = "For scripts that guard a resource: accepts a token that is at least the highest\n"
            "one accepted for NAME, and stores it in FILE. Doesn't use the cell. The script\n"
            "should hold a local lock during both this call and the access that it guards.\n"
            "NAME is compared literally, so always spell it the same way.\n",
    .notes = "Exit status: 0 accepted; 79 stale.\n"};
