/* SPDX-License-Identifier: Apache-2.0
 *
 * setup.c -- lockctl setup: all files of a protected cell, in one folder.
 *
 * A new cell's folder is built under a temporary name.  Later commands change the plan or the
 * certificates, and then rewrite everything that folders.h derives from them.
 */
#include "tools/lockctl/commands/setup/issue.h"

#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/setup/existing.h"
#include "tools/lockctl/commands/setup/steps.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

struct hosts {
    struct plan_host items[PLAN_REPLICAS_MAX];
    bool read_replica[PLAN_REPLICAS_MAX];
    size_t count;
};

struct setup {
    struct lockctl *ctl;
    const char *dir, *admin, *ca_from; /* NULL: not given. */
    int days;                          /* 0: the default. */
    struct hosts to_add, to_remove, to_promote;
    struct plan_balancers balancers;
    bool has_balancers; /* They replace those of the plan. */
    bool renew, update, existing;

    struct folders folders;
    char tls_dir[PATH_MAX];
    struct plan_replica removed[PLAN_REPLICAS_MAX]; /* In the order of `to_remove`. */
    struct plan_replica *promoted;                  /* NULL: none. */
    char old_plan[PLAN_NAME_SIZE]; /* The name of a copy of cell.json; "": none was made. */
    /* The number of founders whose certificates are written. */
    size_t founders;
};

static enum exit_code fail(const struct setup *s, const char *path)
{
    print_error(s->ctl, path, "%s", strerror(errno));
    return EXIT_OTHER;
}

/* Blocks the signals that would end the command, so that it either finishes or cleans up. */
static void block_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGXFSZ);
    sigprocmask(SIG_BLOCK, &signals, /* oldset= */ NULL);
}

/* ------------------------------------------------------------------------ output */

static enum exit_code write_folders(struct setup *s, const char *final_path)
{
    struct setup_plan *plan = &s->folders.plan;
    /* The version follows the clock, so it grows even if the folder was restored from an older
     * copy. */
    const json_int_t now = time(NULL);
    plan->version = now > plan->version ? now : plan->version + 1;
    issue_name_ca(&s->folders, plan->ca);
    plan_name_instances(plan);
    return folders_write(&s->folders, final_path) ? EXIT_DONE : EXIT_OTHER;
}

static void print_next_steps(const struct setup *s, bool is_new)
{
    const struct setup_plan *plan = &s->folders.plan;
    const struct plan_change change = {.removed = s->removed,
                                       .removed_count = s->to_remove.count,
                                       .added = plan->replicas + plan->count - s->to_add.count,
                                       .added_count = s->to_add.count,
                                       .promoted = s->promoted,
                                       .is_new = is_new};
    if (s->old_plan[0] != 0) {
        steps_print_restore(plan, s->dir, s->old_plan);
    } else {
        steps_print(plan, &change, s->dir);
    }
}

/* ---------------------------------------------------------------------- new cell */

static enum exit_code plan_founders(struct setup *s, char **arguments)
{
    struct setup_plan *plan = &s->folders.plan;
    if (arguments[0] == NULL || arguments[1] == NULL) {
        return usage_error(s->ctl, "a new cell needs CELL and at least one HOST");
    }
    if (!cert_check_cell(s->ctl, arguments[0])) {
        return EXIT_USAGE;
    }
    /* The cell's name is also used for files and a systemd unit, and "local" stands for any
     * cell. */
    struct plan_host host;
    if (strchr(".-", arguments[0][0]) != NULL || strcmp(arguments[0], "local") == 0 ||
        inet_pton(AF_INET, arguments[0], &(struct in_addr){0}) == 1) {
        return usage_error(s->ctl, "the cell's name comes first, and can't be an address or "
                                   "\"local\", or begin with . or -");
    }
    snprintf(plan->cell, sizeof plan->cell, "%s", arguments[0]);
    for (char **text = arguments + 1; *text != NULL; text++) {
        if (!plan_parse_host(s->ctl, *text, &host) ||
            !plan_add(plan, &host, /* joins= */ false)) {
            return EXIT_USAGE;
        }
    }
    return EXIT_DONE;
}

static enum exit_code plan_cell(struct setup *s, char **arguments)
{
    struct setup_plan *plan = &s->folders.plan;
    const char *admin = s->admin != NULL ? s->admin : "admin";
    if (!cert_is_principal(admin) || strcmp(admin, "root") == 0 || strcmp(admin, "*") == 0) {
        return usage_error(s->ctl, "--admin takes 1 to 64 printable characters without spaces, # "
                                   "and /, but not root or *");
    }
    if (s->existing && s->ca_from == NULL) {
        return usage_error(s->ctl, "--existing needs --ca-from, the folder of lockctl cert with "
                                   "the cell's CA");
    }
    snprintf(plan->admin, sizeof plan->admin, "%s", s->existing && s->admin == NULL ? "" : admin);
    plan->balancers = s->balancers;
    const enum exit_code code =
        s->existing ? existing_read(&s->folders, arguments) : plan_founders(s, arguments);
    if (code != EXIT_DONE) {
        return code;
    }
    uint64_t id = 0;
    if (getentropy(&id, sizeof id) != 0) {
        return fail(s, "random numbers");
    }
    snprintf(plan->id, sizeof plan->id, "%016llx", (unsigned long long)id);
    return EXIT_DONE;
}

/* Loads the CA of another cell's folder, or of a folder of `lockctl cert`. */
static enum exit_code load_shared_ca(struct setup *s)
{
    struct folders *f = &s->folders;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/tls", s->ca_from);
    if (realpath(access(path, F_OK) == 0 ? path : s->ca_from, s->tls_dir) == NULL) {
        return fail(s, s->ca_from);
    }
    if (!cert_folder_load(&f->tls) || !cert_folder_load_lists(&f->tls)) {
        return EXIT_OTHER;
    }
    for (size_t i = 0; !s->existing && i < f->plan.count; i++) {
        if (issue_is_id_used(&s->folders, f->plan.replicas[i].id)) {
            print_error(s->ctl, s->ca_from,
                        "this CA already has certificates for a cell named %s; choose a different "
                        "name, or see --existing if you have configured that cell by hand",
                        f->plan.cell);
            return EXIT_CONFLICT;
        }
    }
    return EXIT_DONE;
}

static enum exit_code fill(struct setup *s, const char *final_path)
{
    struct folders *f = &s->folders;
    char tls[PATH_MAX];
    enum exit_code code = EXIT_DONE;
    if (!folders_path(f, "tls", tls)) {
        return EXIT_OTHER;
    }
    if ((s->ca_from != NULL ? symlink(s->tls_dir, tls) : mkdir(tls, S_IRWXU)) != 0) {
        return fail(s, tls);
    }
    if (s->ca_from == NULL) {
        memcpy(s->tls_dir, tls, sizeof tls);
        code = cert_issue_ca(&f->tls, /* days= */ 0);
    }
    code = code != EXIT_DONE ? code : issue_admin(f, s->days, /* renew= */ false);
    if (code == EXIT_DONE && s->existing) {
        code = issue_keep_replicas(f, s->days);
    }
    while (code == EXIT_DONE && !s->existing && s->founders < f->plan.count) {
        code = issue_replica(f, s->founders, s->days);
        s->founders += code == EXIT_DONE;
    }
    return code != EXIT_DONE ? code : write_folders(s, final_path);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    (void)remove(path);
    return 0;
}

static void undo(const struct setup *s)
{
    static const char *const suffixes[] = {".pem", ".key"};
    for (size_t i = 0; i < 2 * s->founders; i++) { /* These files may be in a shared folder. */
        char path[PATH_MAX];
        if (cert_folder_path(&s->folders.tls, s->folders.files[i / 2], suffixes[i % 2], path)) {
            (void)unlink(path);
        }
    }
    (void)nftw(s->folders.dir, remove_entry, /* nopenfd= */ 4, FTW_DEPTH | FTW_PHYS);
}

/* Builds the folder under a temporary name, and then replaces the empty folder `final_path`
 * with it. */
static enum exit_code build(struct setup *s, const char *final_path)
{
    char temporary[PATH_MAX + sizeof ".XXXXXX"];
    snprintf(temporary, sizeof temporary, "%s.XXXXXX", final_path);
    if (mkdtemp(temporary) == NULL) {
        return fail(s, temporary);
    }
    s->folders.dir = temporary;
    enum exit_code code = fill(s, final_path);
    code = code != EXIT_DONE || rename(temporary, final_path) == 0 ? code : fail(s, s->dir);
    if (code != EXIT_DONE) {
        undo(s);
    }
    s->folders.dir = s->dir;
    return code;
}

static bool is_empty_folder(const char *path)
{
    DIR *folder = opendir(path);
    size_t entries = 0;
    while (folder != NULL && entries <= 2 && readdir(folder) != NULL) {
        entries++;
    }
    return folder != NULL && closedir(folder) == 0 && entries <= 2;
}

static enum exit_code create(struct setup *s, char **arguments)
{
    char final_path[PATH_MAX], here[PATH_MAX];
    enum exit_code code = plan_cell(s, arguments);
    code = code != EXIT_DONE || s->ca_from == NULL ? code : load_shared_ca(s);
    if (code != EXIT_DONE) {
        return code;
    }
    s->dir = s->dir != NULL ? s->dir : s->folders.plan.cell;
    block_signals();
    const bool made = mkdir(s->dir, S_IRWXU) == 0;
    if ((!made && errno != EEXIST) || realpath(s->dir, final_path) == NULL) {
        return fail(s, s->dir);
    }
    /* If the current folder were replaced, the user's shell would stay in the deleted one. */
    if (!is_empty_folder(final_path) ||
        (realpath(".", here) != NULL && strcmp(here, final_path) == 0)) {
        print_error(s->ctl, s->dir,
                    "it already exists; name a new folder with --dir, or change its cell with "
                    "--add, --remove, --renew or --update");
        return EXIT_CONFLICT;
    }
    code = build(s, final_path);
    if (code == EXIT_DONE) {
        printf("%s contains the cell %s: its CA, the administrator %s, and a folder for each "
               "host\n",
               s->dir, s->folders.plan.cell, s->folders.plan.admin);
        print_next_steps(s, /* is_new= */ true);
    } else if (made) {
        (void)rmdir(final_path);
    }
    return code;
}

/* ----------------------------------------------------------------------- changes */

static bool issues_certificates(const struct setup *s)
{
    return s->renew || s->to_add.count + s->to_promote.count > 0;
}

static enum exit_code load(struct setup *s)
{
    struct folders *f = &s->folders;
    char path[PATH_MAX], ca[PLAN_NAME_SIZE];
    f->dir = s->dir;
    if (!folders_path(f, "cell.json", path) || !folders_path(f, "tls", s->tls_dir)) {
        return EXIT_OTHER;
    }
    if (access(path, R_OK) != 0) {
        print_error(s->ctl, path, "%s; --dir must name a folder that lockctl setup created",
                    strerror(errno));
        return EXIT_OTHER;
    }
    /* The lock on the certificates protects the plan, too. */
    if (!cert_folder_load(&f->tls) || !cert_folder_load_lists(&f->tls) ||
        !plan_read(&f->plan, path) || !folders_read_settings(f)) {
        return EXIT_OTHER;
    }
    issue_name_ca(&s->folders, ca);
    if (issues_certificates(s) && strcmp(ca, f->plan.ca) != 0) {
        print_error(s->ctl, s->dir,
                    "the hosts don't trust the new CA yet; first use --update, and install the "
                    "folders on all of them");
        return EXIT_CONFLICT;
    }
    return EXIT_DONE;
}

static enum exit_code change_plan(struct setup *s)
{
    struct setup_plan *plan = &s->folders.plan;
    if (s->has_balancers) {
        plan->balancers = s->balancers;
    }
    for (size_t i = 0; i < s->to_remove.count; i++) {
        if (!plan_remove(plan, &s->to_remove.items[i], &s->removed[i])) {
            return EXIT_USAGE;
        }
    }
    for (size_t i = 0; i < s->to_add.count; i++) {
        /* `lockctl cert` may have made a certificate for a replica that isn't in the plan. */
        while (plan->last_id < UINT16_MAX &&
               issue_is_id_used(&s->folders, (uint16_t)(plan->last_id + 1))) {
            plan->last_id++;
        }
        if (!plan_add(plan, &s->to_add.items[i], /* joins= */ true)) {
            return EXIT_USAGE;
        }
        struct plan_replica *added = &plan->replicas[plan->count - 1];
        /* A replacement has the kind of the replica that it replaces, but a cell's only replica
         * must be a voter. */
        const bool is_alone = plan->count == 1 && s->to_add.count == 1;
        added->read_replica = s->to_add.read_replica[i] ||
                              (!is_alone && i < s->to_remove.count && s->removed[i].read_replica);
        /* A replacement on the same host reuses the old instance, so lockd-install makes sure
         * that the old store is gone. */
        for (size_t k = 0; k < s->to_remove.count; k++) {
            if (plan_same_host(&s->removed[k].host, &added->host)) {
                memcpy(added->instance, s->removed[k].instance, PLAN_NAME_SIZE);
            }
        }
    }
    if (s->to_promote.count > 0) {
        s->promoted = plan_find(plan, &s->to_promote.items[0]);
        if (s->promoted == NULL) {
            return EXIT_USAGE;
        }
        s->promoted->read_replica = false;
    }
    if (plan->count == 0) {
        return usage_error(s->ctl, "a cell needs at least one host");
    }
    return plan_count_voters(plan->replicas, plan->count) > 0
               ? EXIT_DONE
               : usage_error(s->ctl, "a cell needs a voter; if you have recovered it from a read "
                                     "replica, add --promote HOST");
}

static bool is_renewed(const struct setup *s, size_t at)
{
    return s->renew || s->promoted == &s->folders.plan.replicas[at];
}

static enum exit_code change(struct setup *s)
{
    char final_path[PATH_MAX];
    s->dir = s->dir != NULL ? s->dir : ".";
    enum exit_code code = load(s);
    code = code != EXIT_DONE ? code : change_plan(s);
    code = code != EXIT_DONE || realpath(s->dir, final_path) != NULL ? code : fail(s, s->dir);
    const size_t count = s->folders.plan.count, kept = count - s->to_add.count;
    for (size_t i = 0; code == EXIT_DONE && i < kept; i++) {
        code = issue_find_replica(&s->folders, i, is_renewed(s, i));
    }
    if (code != EXIT_DONE) {
        return code;
    }
    block_signals();
    if (kept == 0 && !folders_keep_plan(&s->folders, s->old_plan)) {
        return EXIT_OTHER;
    }
    code = s->renew ? issue_admin(&s->folders, s->days, /* renew= */ true) : EXIT_DONE;
    for (size_t i = 0; code == EXIT_DONE && i < count; i++) {
        code = i >= kept || is_renewed(s, i) ? issue_replica(&s->folders, i, s->days) : EXIT_DONE;
    }
    if (code != EXIT_DONE || !issue_revoke(&s->folders, s->removed, s->to_remove.count)) {
        return code != EXIT_DONE ? code : EXIT_OTHER;
    }
    for (size_t i = 0; i < s->to_remove.count; i++) {
        folders_remove(&s->folders, &s->removed[i].host);
    }
    if (write_folders(s, final_path) != EXIT_DONE) {
        print_error(s->ctl, s->dir,
                    "some folders weren't written; fix the cause, and use --update");
        return EXIT_OTHER;
    }
    printf("the folders in %s are up to date\n", s->dir);
    print_next_steps(s, /* is_new= */ false);
    return EXIT_DONE;
}

/* ----------------------------------------------------------------------- command */

static bool take_host(const struct option_input *in)
{
    struct hosts *hosts = in->target;
    if (hosts->count == PLAN_REPLICAS_MAX) {
        usage_error(in->ctl, "a cell has at most %d replicas", PLAN_REPLICAS_MAX);
        return false;
    }
    return plan_parse_host(in->ctl, in->argument, &hosts->items[hosts->count++]);
}

static bool take_read_replica(const struct option_input *in)
{
    struct hosts *hosts = in->target;
    return take_host(in) && (hosts->read_replica[hosts->count - 1] = true);
}

static bool take_balancer(const struct option_input *in)
{
    struct setup *s = in->target;
    s->has_balancers = true;
    return in->argument[0] == 0 || plan_add_balancer(in->ctl, &s->balancers, in->argument);
}

static const struct option_row setup_options[] = {
    {"dir", .argument = "DIR", .take = cert_take_folder, .offset = offsetof(struct setup, dir),
     .completes = COMPLETE_FOLDER,
     .help = "the cell's folder (default: ./CELL for a new cell, and otherwise the current "
             "folder)"},
    {"admin", .argument = "NAME", SETS_TEXT(struct setup, admin),
     .excludes = {"--add", "--remove", "--renew", "--update"},
     .help = "the first administrator of a new cell (default admin)"},
    {"ca-from", .argument = "OTHER", .take = cert_take_folder,
     .offset = offsetof(struct setup, ca_from), .completes = COMPLETE_FOLDER,
     .excludes = {"--add", "--remove", "--renew", "--update"},
     .help = "share the CA in the folder OTHER, which setup or cert has written; the cells of "
             "a group must share a CA"},
    {"existing", SETS_FLAG(struct setup, existing), .rank = 1,
     .excludes = {"--add", "--remove", "--renew", "--update"},
     .help = "take over a cell with TLS that you have configured by hand; each CONFIG is a copy "
             "of one replica's configuration"},
    {"balancer", .argument = "NAME", .take = take_balancer, .rank = 1,
     .help = "make all voters' certificates, also later ones, valid for this name or address of "
             "a load balancer; may be repeated. With --renew, the names replace the cell's "
             "earlier ones, and an empty NAME leaves none"},
    {"days", .argument = "N", SETS_NUMBER(struct setup, days), .min = 1, .max = CERT_DAYS_MAX,
     .help = "how many days new certificates are valid (default 365)"},
    {"add", .argument = "HOST", .take = take_host, .offset = offsetof(struct setup, to_add),
     .help = "write the folder of a replica that joins under an unused id, and print the "
             "member command that admits it; may be repeated"},
    {"add-read-replica", .argument = "HOST", .take = take_read_replica,
     .offset = offsetof(struct setup, to_add), .rank = 1,
     .help = "like --add, but for a read replica, which gets a read-only certificate"},
    {"promote", .argument = "HOST", .take = take_host, .offset = offsetof(struct setup, to_promote),
     .help = "give the host's read replica a voter's certificate, and print the member command"},
    {"remove", .argument = "HOST", .take = take_host,
     .offset = offsetof(struct setup, to_remove),
     .help = "revoke all certificates of the host's replica, delete its folder, and print the "
             "member command; may be repeated. Together with --add, of the same host or "
             "another, it replaces the replica by one of the same kind"},
    {"renew", SETS_FLAG(struct setup, renew),
     .help = "renew the certificates of all replicas, and the first administrator's unless it "
             "was revoked"},
    {"update", SETS_FLAG(struct setup, update),
     .help = "only rewrite the hosts' folders: after a revocation, a step of a CA change, an "
             "edit of settings.json, or a move of DIR"},
    OPTIONS_END};

static enum exit_code run(struct setup *s, int argc, char **argv)
{
    if (!parse_options(s->ctl, argc, argv, s)) {
        return EXIT_USAGE;
    }
    if (!issues_certificates(s) && !s->update && s->to_remove.count == 0) {
        return create(s, argv + optind);
    }
    if (optind < argc || s->admin != NULL || s->ca_from != NULL || s->existing) {
        return usage_error(s->ctl,
                           "CELL, HOST, --admin and --ca-from are for a new cell's folder; name an "
                           "existing one with --dir, and repeat --add or --remove for each host");
    }
    if (s->to_promote.count > 1) {
        return usage_error(s->ctl, "promote one read replica at a time");
    }
    if (s->days > 0 && !issues_certificates(s)) {
        return usage_error(s->ctl, "--days is only for a new cell, --add, --promote or --renew");
    }
    if (s->has_balancers && !s->renew) {
        return usage_error(s->ctl, "--balancer needs new certificates, so also give --renew");
    }
    return change(s);
}

static enum exit_code cmd_setup(struct lockctl *ctl, int argc, char **argv)
{
    struct setup s = {.ctl = ctl, .folders = {.plan = {.ctl = ctl}, .tls = {.ctl = ctl}}};
    s.folders.tls.dir = s.tls_dir;
    const enum exit_code code = run(&s, argc, argv);
    for (size_t i = 0; i < s.to_remove.count; i++) {
        plan_free_replica(&s.removed[i]);
    }
    json_decref(s.folders.settings);
    plan_free(&s.folders.plan);
    cert_folder_free(&s.folders.tls);
    return code;
}

const struct command setup_command = {
    .name = "setup",
    .run = cmd_setup,
    .driver = DRIVER_NONE,
    .options = setup_options,
    .forms = {{.operands = "CELL HOST[:PORT]..."},
              {.operands = "--existing --ca-from OTHER CONFIG..."},
              {.operands = "[--remove HOST]... [--add HOST]..."},
              {.operands = "--add-read-replica HOST | --promote HOST"},
              {.operands = "--renew"},
              {.operands = "--update"}},
    .summary = "Write all files of a secured cell, with a folder for each host.",
    .text = "Doesn't use the cell. Writes to DIR:\n\n"
            "  HOST/          copy it to that host, and run lockd-install on it as root\n"
            "  admin.env      source it to act as the first administrator\n"
            "  tls/           the CA and all certificates, for lockctl cert --dir\n"
            "  settings.json  your own fields of lockd.conf(5), for all hosts\n\n"
            "A replica uses PORT (default 7400) for clients, PORT+100 for its peers, and\n"
            "PORT+200 on loopback for HTTP. At first, only the administrator has access.\n",
    .notes = "After each change, install the folders again on all hosts.\n"};
