/* SPDX-License-Identifier: Apache-2.0
 *
 * if_lock.c -- --if-lock, by which a write depends on a lock.
 *
 * The cell checks a sequencer, which stands for one holding.  lockctl itself has no session
 * that could hold a lock, but may run under `lockctl lock`, which sets LOCKD_SEQUENCERS and
 * LOCKD_SEQUENCER.  So a name stands for the sequencer that is found there.
 */
#include "tools/lockctl/cli/options.h"
#include "tools/lockctl/output/text.h"

#include <stdlib.h>

static bool is_sequencer(struct bytes text, struct bytes *ret_name)
{
    enum lease_mode mode;
    uint64_t token;
    return wire_parse_sequencer(text, ret_name, &mode, &token) && token != 0;
}

/* Finds the lock among sequencers, one a line.  malloc'ed; NULL: it isn't there. */
static char *find_sequencer(const char *lines, const char *name)
{
    for (const char *at = lines; at != NULL && *at != 0; at += *at == '\n') {
        const struct bytes line = {.chars = at, .size = strcspn(at, "\n")};
        struct bytes found;
        if (is_sequencer(line, &found) &&
            text_equals(below_cell(found), below_cell(text_of(name)))) {
            return strndup(line.chars, line.size);
        }
        at += line.size;
    }
    return NULL;
}

static bool take_if_lock(const struct option_input *in)
{
    struct lockctl *ctl = in->ctl;
    struct bytes found;
    if (is_sequencer(text_of(in->argument), &found)) {
        ctl->if_held = in->argument;
        return true;
    }
    char *name = full_name(ctl, in->argument);
    if (name == NULL) {
        return false;
    }
    free(ctl->found_held); /* The option may be repeated. */
    ctl->found_held = find_sequencer(getenv("LOCKD_SEQUENCERS"), name);
    if (ctl->found_held == NULL) {
        ctl->found_held = find_sequencer(getenv("LOCKD_SEQUENCER"), name);
    }
    ctl->if_held = ctl->found_held;
    if (ctl->if_held == NULL) {
        usage_error(ctl,
                    "--if-lock: not running in the CMD of lockctl lock %s; outside of it, give the "
                    "sequencer that lockctl lock prints",
                    in->argument);
    }
    free(name);
    return ctl->if_held != NULL;
}

const struct option_row if_lock_options[] = {
    {"if-lock", .argument = "L", .take = take_if_lock, .rank = 1, .completes = COMPLETE_NODE,
     .help = "write only if this lock is still held, and otherwise exit 79; L is a sequencer "
             "or, in the CMD of lockctl lock, the name of that lock"},
    OPTIONS_END};
