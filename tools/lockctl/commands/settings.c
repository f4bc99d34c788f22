/* SPDX-License-Identifier: Apache-2.0
 *
 * settings.c -- lockctl settings: shows and changes the settings of the whole cell.
 */
#include "tools/lockctl/client/master.h"

#include "tools/lockctl/cli/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_configured(const struct master *m, const struct wire_request *request)
{
    return m->cell_status.master->history_max == request->history_bytes;
}

static enum exit_code change(const struct lockctl *ctl, struct master *m,
                             const char *setting)
{
    static const char name[] = "history=";
    struct wire_request request = {
        .method = OP_CELL_CONFIGURE, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    if (strncmp(setting, name, strlen(name)) != 0) {
        return usage_error(ctl, "the only setting is history=SIZE");
    }
    if (!parse_size(setting + strlen(name), &request.history_bytes) ||
        request.history_bytes < WIRE_HISTORY_MIN || request.history_bytes > WIRE_HISTORY_MAX) {
        return usage_error(ctl, "SIZE must be from 1MiB to 1GiB, such as 64MiB");
    }
    return master_change(m, &request, is_configured);
}

static enum exit_code show(const struct lockctl *ctl, struct master *m)
{
    const struct wire_status *master = master_find(m);
    if (master == NULL) {
        return master_unreached(m);
    }
    if (health_is_withheld(master)) {
        const char *why = m->cell_status.of_master.trouble;
        return master_refused(
            m, &(struct wire_reply){.error = WIRE_DENIED, .message = text_of(why)});
    }
    if (master->history_max == 0) { /* Version 0.1.0 doesn't report it. */
        puts(ctl->output == OUTPUT_JSON ? "{\"history\":null}" : "history=unknown");
    } else if (ctl->output == OUTPUT_JSON) {
        printf("{\"history\":%" PRIu64 "}\n", master->history_max);
    } else {
        printf("history=%" PRIu64 "\n", master->history_max);
    }
    return EXIT_DONE;
}

static enum exit_code cmd_settings(struct lockctl *ctl, int argc, char **argv)
{
    struct master m;
    parse_no_options(ctl, argc, argv);
    if (argc - optind > 1) {
        return usage_error(ctl, "expected at most one setting");
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const enum exit_code code = argc > optind ? change(ctl, &m, argv[optind]) : EXIT_DONE;
    const enum exit_code shown = code == EXIT_DONE ? show(ctl, &m) : code;
    master_end(&m);
    return shown;
}

const struct command settings_command = {
    .name = "settings",
    .run = cmd_settings,
    .driver = DRIVER_COMMAND,
    .forms = {{.operands = "[history=SIZE]"}},
    .summary = "Show or change the settings of the whole cell.",
    .text = "  history=SIZE   memory for past changes, from which watchers resume: 1MiB to\n"
            "                 1GiB, default 64MiB\n\n"
            "Changing a setting needs the same rights as member.\n"};
