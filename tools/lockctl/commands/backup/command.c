/* SPDX-License-Identifier: Apache-2.0
 *
 * command.c -- lockctl backup: its options, where the backup goes, and its output.
 *
 *     backup.c      fetches a snapshot, and reports a good backup to the cell
 *     transfer.c    requests and stores the snapshot's pieces
 *     file.c        writes it to a file or to standard output
 *     file_check.c  --verify
 *     folder.c      --keep
 *     group.c       --group: fetches a snapshot of every cell, at one cut
 *     set.c         the folder with these files
 *     group_check.c --group --verify
 *
 * A backup is *good* once it is verified, has all writes from before its start, and is on disk.
 * Only a good one is reported to the cell, and only a good one displaces older ones.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/backup/backup.h"
#include "tools/lockctl/commands/backup/file_check.h"
#include "tools/lockctl/commands/backup/folder.h"
#include "tools/lockctl/commands/backup/group.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DISK_RESERVE_MIB = 64 }; /* The default of "disk_reserve_mib" in lockd.conf. */

struct backup_line {
    bool verify, record, group, has_config;
    uint64_t keep; /* 0: the argument is a file. */
    uint64_t disk_reserve_mib;
};

static uint64_t wall_ms(void)
{
    return clock_us(CLOCK_REALTIME) / 1000;
}

static const char *shown_name(const char *file, const char *standard)
{
    return strcmp(file, "-") == 0 ? standard : file;
}

/* ---------------------------------------------------------------------- options */

static json_t *load_config(const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return NULL;
    }
    (void)!fscanf(file, "\xef\xbb\xbf"); /* lockd skips a byte order mark too. */
    json_t *config = json_loadf(file, JSON_REJECT_DUPLICATES, /* error= */ NULL);
    fclose(file);
    errno = 0;
    return config;
}

/* Takes the local socket and the disk's reserve from a replica's configuration. */
static bool take_config(const struct option_input *in)
{
    struct lockctl *ctl = in->ctl;
    struct backup_line *o = in->target;
    static char endpoint[PATH_MAX];
    json_t *config = load_config(in->argument);
    const int error = errno;
    const char *socket = NULL, *data_dir = NULL;
    json_int_t reserve = DISK_RESERVE_MIB;
    const bool valid =
        json_unpack(config, "{s:s, s?s, s?I}", "data_dir", &data_dir, "local_socket", &socket,
                    "disk_reserve_mib", &reserve) == 0 &&
        reserve >= 0 && reserve <= UINT32_MAX;
    const bool usable = valid && (socket == NULL || socket[0] != '\0');
    if (usable) {
        snprintf(endpoint, sizeof endpoint, "unix:%s%s", socket != NULL ? socket : data_dir,
                 socket != NULL ? "" : "/lockd.sock");
        ctl->endpoints = endpoint;
        ctl->ca = ctl->cert = ctl->key = ctl->tls_name = ctl->credential = NULL;
        ctl->has_new_options = o->has_config = true;
        o->disk_reserve_mib = (uint64_t)reserve;
    } else if (valid) {
        usage_error(ctl, "--config: this replica has no local socket; set \"local_socket\"");
    } else {
        usage_error(ctl, "--config: %s",
                    error != 0
                        ? strerror(error)
                        : "this isn't a replica's configuration; try lockd --check-config");
    }
    json_decref(config);
    return usable;
}

/* --verify must work whatever the environment says about a cell. */
static bool take_verify(const struct option_input *in)
{
    struct backup_line *o = in->target;
    o->verify = in->ctl->is_offline = true;
    return true;
}

static const struct option_row backup_options[] = {
    {"config", .argument = "CONFIG", .take = take_config, .rank = 1, .completes = COMPLETE_FILE,
     .help = "use the local socket of the replica whose lockd.conf(5) is CONFIG"},
    {"keep", .argument = "N", SETS_NUMBER(struct backup_line, keep), .min = 1, .rank = 1,
     .help = "write a new file in DIRECTORY, then delete all but the newest N"},
    {"verify", .take = take_verify, .rank = 1, .excludes = {"--keep"},
     .help = "check each FILE as lockd restore would, without the cell; exit 65 if one is "
             "damaged or isn't a backup"},
    {"record", SETS_FLAG(struct backup_line, record), .rank = 1,
     .excludes = {"--keep", "--verify"},
     .help = "verify FILE, and report it to its cell as a good backup; only needed for a copy "
             "that went through a pipe, once it is stored"},
    {"group", SETS_FLAG(struct backup_line, group), .rank = 2, .excludes = {"--config", "--record"},
     .help = "save all cells of the group in the new folder DIRECTORY, at a cut that splits no "
             "transaction and no move; with --verify, check such folders"},
    OPTIONS_END};

static bool take_options(struct lockctl *ctl, int argc, char **argv, struct backup_line *o)
{
    if (!parse_options(ctl, argc, argv, o)) {
        return false;
    }
    const int count = argc - optind;
    const char *wrong = NULL;
    if (o->verify + o->record + (o->keep > 0) > 1) {
        wrong = "--verify, --record and --keep are mutually exclusive";
    } else if (o->group && (o->record || o->has_config)) {
        wrong = "--group can't be combined with --config or --record; it must reach all cells, so "
                "give --endpoints and an operator's certificate";
    } else if (o->group && (count == 0 || (count > 1 && !o->verify) || argv[optind][0] == '\0' ||
                            strcmp(argv[optind], "-") == 0)) {
        wrong = "expected one DIRECTORY after --group";
    } else if (o->keep > 0 && (count != 1 || strcmp(argv[optind], "-") == 0)) {
        wrong = "expected one DIRECTORY after --keep N";
    } else if (count == 0 || (count > 1 && !o->verify) || argv[optind][0] == '\0') {
        wrong = "expected one FILE";
    }
    if (wrong != NULL) {
        usage_error(ctl, "%s", wrong);
    }
    return wrong == NULL;
}

/* ------------------------------------------------------------ --verify, --record */

static void print_summary(const struct lockctl *ctl, const char *file,
                          const struct backup_summary *s)
{
    char made[32];
    time_text(s->head.made_ms, made);
    if (ctl->output == OUTPUT_JSON) {
        printf("{\"cell\":\"%s\",\"cell_id\":\"%s\",\"slot\":%" PRIu64 ",\"revision\":%" PRIu64
               ",\"made_ms\":%" PRIu64 ",\"nodes\":%" PRIu64 ",\"file_bytes\":%" PRIu64
               ",\"maybe_old\":%s",
               s->head.cell, s->head.cell_id, s->head.slot, s->revision, s->head.made_ms,
               s->nodes, s->file_bytes, s->head.maybe_old ? "true" : "false");
        if (s->znodes > 0) {
            printf(",\"znodes\":%" PRIu64, s->znodes);
        }
        puts("}");
    } else {
        printf("%s is intact: the cell %s as of revision %" PRIu64 ", made %s, %" PRIu64
               " nodes, %" PRIu64 " bytes",
               shown_name(file, "standard input"), s->head.cell, s->revision, made, s->nodes,
               s->file_bytes);
        end_with_znodes(s->znodes);
    }
    if (s->head.maybe_old) {
        print_error(ctl, /* name= */ NULL,
                    "no master served when it was made, so writes before that may be missing");
    }
    if (s->group_backup != 0) {
        print_error(ctl, /* name= */ NULL,
                    "this is one file of a group backup; to check all of it: lockctl backup "
                    "--group --verify DIRECTORY");
    }
}

enum exit_code backup_verify(const struct lockctl *ctl, const char *file,
                             struct backup_summary *ret_summary)
{
    static const enum exit_code codes[] = {[BACKUP_GOOD] = EXIT_DONE,
                                           [BACKUP_BAD] = EXIT_CONFLICT,
                                           [BACKUP_MISSING] = EXIT_NO_NODE,
                                           [BACKUP_DENIED] = EXIT_DENIED,
                                           [BACKUP_UNKNOWN] = EXIT_OTHER};
    char why[BACKUP_WHY_MAX];
    const enum backup_verdict verdict = backup_check(file, wall_ms(), ret_summary, why);
    if (verdict != BACKUP_GOOD) {
        print_error(ctl, /* name= */ NULL, "%s", why);
    }
    return codes[verdict];
}

static enum exit_code verify(const struct lockctl *ctl, const char *file,
                             struct backup_summary *ret_summary)
{
    const enum exit_code code = backup_verify(ctl, file, ret_summary);
    if (code == EXIT_DONE) {
        print_summary(ctl, file, ret_summary);
    }
    return code;
}

static enum exit_code verify_all(const struct lockctl *ctl, bool of_group, int count, char **files)
{
    enum exit_code first_failure = EXIT_DONE;
    for (int i = 0; i < count; i++) {
        struct backup_summary summary;
        const enum exit_code code =
            of_group ? group_backup_verify(ctl, files[i]) : verify(ctl, files[i], &summary);
        first_failure = first_failure != EXIT_DONE ? first_failure : code;
    }
    return first_failure;
}

static enum exit_code record(const struct lockctl *ctl, const char *file)
{
    struct backup_summary summary;
    struct master m;
    enum exit_code code = verify(ctl, file, &summary);
    if (code != EXIT_DONE) {
        return code;
    }
    if (summary.head.maybe_old) {
        return EXIT_MAYBE_OLD;
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const uint64_t now_ms = wall_ms(), made_ms = summary.head.made_ms;
    code = backup_report_anywhere(&m, summary.head.cell_id,
                                  now_ms > made_ms ? now_ms - made_ms : 0);
    master_end(&m);
    return code;
}

/* -------------------------------------------------------------- making a backup */

static void print_result(const struct lockctl *ctl, const char *path,
                         const struct backup_fetched *fetched,
                         const struct backup_result *result)
{
    const struct backup_facts *facts = &fetched->facts;
    FILE *out = strcmp(path, "-") == 0 ? stderr : stdout;
    if (ctl->output == OUTPUT_JSON) {
        json_t *file = json_string(path); /* NULL if the path isn't UTF-8. */
        fprintf(out,
                "{\"cell\":\"%s\",\"cell_id\":\"%s\",\"slot\":%" PRIu64 ",\"revision\":%" PRIu64
                ",\"rows\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"loaded\":%s,\"file\":",
                facts->cell, facts->cell_id, facts->slot, result->revision, result->rows,
                fetched->bytes, result->loaded ? "true" : "false");
        json_dumpf(file != NULL ? file : json_null(), out, JSON_ENCODE_ANY);
        fputs("}\n", out);
        json_decref(file);
    } else {
        fprintf(out,
                "%s contains the cell %s as of revision %" PRIu64 ", slot %" PRIu64 ": %" PRIu64 " "
                "rows, %" PRIu64 " bytes\n",
                shown_name(path, "standard output"), facts->cell, result->revision, facts->slot,
                result->rows, fetched->bytes);
    }
    if (result->group.count > 1) {
        print_error(ctl, /* name= */ NULL,
                    "this is only one of the %" PRIu32 " cells of the group %s; to save all of "
                    "them consistently: lockctl backup --group DIRECTORY",
                    result->group.count, result->group.name);
    }
    if (!result->loaded) {
        print_error(ctl, /* name= */ NULL,
                    "the checksums are right, but this lockctl couldn't load the state: "
                    "the cell has level %" PRIu64 ", and lockctl supports up to %u; restore "
                    "the backup with a lockd as new as the cell",
                    facts->level, backup_max_level());
    }
}

static enum exit_code fail_folder(const struct lockctl *ctl, const char *what)
{
    const bool busy = errno == EWOULDBLOCK;
    print_error(ctl, /* name= */ NULL, "%s: %s", what,
                busy ? "another backup is being written to it" : strerror(errno));
    return busy ? EXIT_AGAIN : EXIT_OTHER;
}

/* Does the backup `a` make `b` unnecessary?  Only a later state of the same cell does, and a group
 * backup needs each of its own files. */
static bool outdates(const struct backup_origin *a, const struct backup_origin *b)
{
    return b->cell_id[0] != '\0' && strcmp(a->cell_id, b->cell_id) == 0 && !b->of_group &&
           (a->slot != b->slot ? a->slot > b->slot : a->position >= b->position);
}

static bool is_damaged(const char *path)
{
    char why[BACKUP_WHY_MAX];
    struct backup_summary summary;
    return backup_check(path, wall_ms(), &summary, why) == BACKUP_BAD;
}

/* A file at `path` that the new backup doesn't outdate gets a second name, `ret_kept`, or else that
 * is "".  It takes the name of a kept backup that it outdates itself, so that cells that take turns
 * at one path don't fill the disk.  False: see errno. */
static bool keep_occupant(const char *path, const struct backup_facts *facts,
                          struct backup_origin *ret_occupant, char ret_kept[PATH_MAX])
{
    struct backup_origin made = {.slot = facts->slot, .position = facts->position}, other;
    memcpy(made.cell_id, facts->cell_id, sizeof made.cell_id);
    ret_kept[0] = '\0';
    if (backup_identify(path, ret_occupant) == OCCUPANT_NONE || outdates(&made, ret_occupant)) {
        return true;
    }
    for (unsigned number = 1;; number++) {
        struct stat found;
        if (snprintf(ret_kept, PATH_MAX, "%s-replaced-%u", path, number) >= PATH_MAX) {
            errno = ENAMETOOLONG;
            return false;
        }
        if (lstat(ret_kept, &found) != 0 ||
            (backup_identify(ret_kept, &other) == OCCUPANT_BACKUP &&
             outdates(ret_occupant, &other) && !is_damaged(path) && unlink(ret_kept) == 0)) {
            /* A link leaves FILE in place until it is replaced, but isn't always possible. */
            return link(path, ret_kept) == 0 || rename(path, ret_kept) == 0;
        }
    }
}

/* Finishes the file, and keeps a file that it must not destroy. */
static bool finish(const struct lockctl *ctl, const char *path, struct backup_file *file,
                   const struct backup_facts *facts, struct backup_result *ret_result)
{
    char why[BACKUP_WHY_MAX], kept[PATH_MAX] = "";
    struct backup_origin occupant = {.slot = 0};
    if (strcmp(path, "-") != 0 && !keep_occupant(path, facts, &occupant, kept)) {
        print_error(ctl, /* name= */ NULL,
                    "the earlier FILE must be kept, but can't be renamed: %s; give another FILE",
                    strerror(errno));
        return false;
    }
    const bool finished = backup_finish(file, facts, ret_result, why);
    if (!finished) {
        print_error(ctl, /* name= */ NULL, "%s", why);
    }
    if (kept[0] != '\0' && finished) {
        print_error(ctl, kept, "the earlier FILE is kept here, because %s",
                    occupant.of_group ? "it is part of a group backup; rename it back to use that"
                    : strcmp(occupant.cell_id, facts->cell_id) == 0
                        ? "it has later writes than the new backup"
                        : "it isn't a backup of this cell, or is from before a restore or "
                          "recovery");
    } else if (kept[0] != '\0' && rename(kept, path) == 0) {
        (void)unlink(kept); /* rename() leaves both links of one file. */
    }
    return finished;
}

/* Fetches the snapshot into `file`, finishes the file, and prints the result.  With --keep,
 * `path` is `folder->file`. */
static enum exit_code fill(struct master *m, const struct backup_line *o, const char *path,
                           struct backup_file *file, struct backup_folder *folder)
{
    const uint64_t start_ms = clock_now_ms();
    struct backup_fetched fetched;
    struct backup_result result;
    const enum exit_code code =
        backup_fetch(m, file, /* only_current= */ o->keep > 0, &fetched);
    if (code != EXIT_DONE) {
        return code;
    }
    if (o->keep > 0 &&
        !(backup_folder_name(folder, &fetched.facts) && backup_rename(file, path))) {
        return fail_folder(m->ctl, "the backup can't be named");
    }
    if (!finish(m->ctl, path, file, &fetched.facts, &result)) {
        return EXIT_OTHER;
    }
    print_result(m->ctl, path, &fetched, &result);
    if (fetched.facts.maybe_old) {
        print_error(
            m->ctl, /* name= */ NULL,
            "no master served meanwhile, or the replica is cut off from it, so the newest writes "
            "may be missing; try again when `lockctl health` shows a master");
        return EXIT_MAYBE_OLD;
    }
    if (result.durable) {
        backup_report(m, fetched.source, clock_now_ms() - start_ms);
    }
    if (o->keep > 0 && !backup_folder_trim(folder, &fetched.facts, o->keep)) {
        return fail_folder(m->ctl, "the backup is written, but older ones can't be deleted");
    }
    return EXIT_DONE;
}

static enum exit_code make(const struct lockctl *ctl, const struct backup_line *o,
                           const char *path, struct backup_folder *folder)
{
    char why[BACKUP_WHY_MAX];
    struct master m;
    enum exit_code code = EXIT_OTHER;
    struct backup_file *file = backup_begin(path, why);
    if (file == NULL) {
        print_error(ctl, /* name= */ NULL, "%s", why);
    } else if (master_begin(&m, ctl)) {
        /* A store on the same disk accepts writes again a quarter above its reserve. */
        backup_leave_free(file, o->keep > 0 ? 2 * o->disk_reserve_mib << 20 : 0);
        code = fill(&m, o, path, file, folder);
        master_end(&m);
    }
    backup_end(file);
    return code;
}

static enum exit_code make_in_folder(const struct lockctl *ctl, const struct backup_line *o,
                                     const char *path)
{
    struct backup_folder folder;
    enum exit_code code;
    if (!backup_folder_open(&folder, path)) {
        code = fail_folder(ctl, "DIRECTORY can't be used");
    } else if (o->group) {
        folder.of_group = true;
        const struct group_backup_target target = {.path = folder.file,
                                                   .folder = &folder,
                                                   .keep = o->keep,
                                                   .free_min = 2 * o->disk_reserve_mib << 20};
        code = group_backup_make(ctl, &target);
    } else {
        code = make(ctl, o, folder.file, &folder);
    }
    backup_folder_close(&folder);
    return code;
}

static enum exit_code cmd_backup(struct lockctl *ctl, int argc, char **argv)
{
    struct backup_line o = {.disk_reserve_mib = DISK_RESERVE_MIB};
    if (!take_options(ctl, argc, argv, &o)) {
        return EXIT_USAGE;
    }
    const char *path = argv[optind];
    /* These failures get a message, like a full disk. */
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    if (o.verify) {
        return verify_all(ctl, o.group, argc - optind, argv + optind);
    }
    if (o.record) {
        return record(ctl, path);
    }
    if ((o.keep > 0 || o.group) && backup_folder_obstructs(path)) {
        print_error(ctl, /* name= */ NULL,
                    "DIRECTORY has the name of a file that a replica uses; give a different name");
        return EXIT_OTHER;
    }
    if (o.keep > 0) {
        return make_in_folder(ctl, &o, path);
    }
    if (o.group) {
        return group_backup_make(ctl, &(struct group_backup_target){.path = path});
    }
    if (strcmp(path, "-") == 0 && isatty(STDOUT_FILENO)) {
        return usage_error(ctl,
                           "standard output is a terminal; redirect it, and don't pass -t to "
                           "ssh, docker or kubectl");
    }
    struct backup_origin occupant;
    if (strcmp(path, "-") != 0 && backup_identify(path, &occupant) == OCCUPANT_STORE) {
        print_error(ctl, /* name= */ NULL,
                    "FILE is a replica's store, or another file that a replica uses; give a "
                    "different name");
        return EXIT_OTHER;
    }
    return make(ctl, &o, path, /* folder= */ NULL);
}

const struct command backup_command = {
    .name = "backup",
    .run = cmd_backup,
    .driver = DRIVER_COMMAND,
    .options = backup_options,
    .forms = {{.operands = "FILE"},
              {.operands = "--keep N DIRECTORY"},
              {.operands = "--verify FILE..."},
              {.operands = "--record FILE"},
              {.operands = "--group [--keep N | --verify] DIRECTORY"}},
    .summary = "Copy a consistent snapshot of the cell to FILE, or verify one.",
    .text = "The cell keeps serving. Any replica can send the copy, which includes every\n"
            "write acknowledged before the command started. FILE appears, or is replaced,\n"
            "only when the copy is complete, checked and on disk. It is an SQLite file for\n"
            "lockd restore. A FILE of - means standard output or input. You must be root or\n"
            "an operator, at any replica. For --group, you must be an operator in all cells.\n"};
