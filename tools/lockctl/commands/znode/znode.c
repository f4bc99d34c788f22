/* SPDX-License-Identifier: Apache-2.0
 *
 * znode.c -- lockctl znode: lists and reads the znodes of ZooKeeper's clients.
 */
#include "tools/lockctl/commands/znode/internal.h"

#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { PAUSE_MS = 100 };

/* A verb's query, and the last answer. */
struct browsing {
    struct master master;
    bool is_recursive;
    const char *path;
    struct znode_query query;
    struct znode_status status;
    uint8_t kind; /* enum znode_kind. */
    uint64_t ttl_ms;
    struct zk_stat stat;
    struct reader acl, page;
    uint8_t room[ZNODE_QUERY_MAX];
};

/* ---------------------------------------------------------------- requests */

void *znode_resize(void *memory, size_t size)
{
    memory = realloc(memory, size);
    if (memory == NULL) {
        fputs("lockctl: out of memory\n", stderr);
        exit(EXIT_OTHER);
    }
    return memory;
}

enum exit_code znode_call(struct master *m, enum operation method, const struct writer *w,
                          struct znode_status *ret_status, struct reader *ret_rest)
{
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    const struct wire_request request = {.method = method,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY,
                                         .has_content = true,
                                         .content = bytes_of(w->data, w->size)};
    struct wire_reply reply;
    enum exit_code code;
    while ((code = master_ask(m, &request, &reply)) == EXIT_DONE &&
           (reply.error == WIRE_OVERLOADED || reply.error == WIRE_UNKNOWN_OUTCOME) &&
           clock_until_ms(deadline_ms) > PAUSE_MS) {
        clock_sleep_ms(PAUSE_MS);
    }
    if (code != EXIT_DONE) {
        return code;
    }
    if (reply.error == WIRE_NOT_POSSIBLE) { /* Its message has the next step. */
        print_error(m->ctl, /* name= */ NULL, "%.*s", width(reply.message), reply.message.chars);
        return EXIT_CONFLICT;
    }
    if (reply.error != WIRE_OK) {
        return master_refused(m, &reply);
    }
    *ret_rest = reader_over(reply.content);
    *ret_status = znode_status_read(ret_rest);
    return EXIT_DONE;
}

/* Sends the query.  `after` may be borrowed from the previous page. */
static enum exit_code read_page(struct browsing *b)
{
    struct writer w = writer_over(b->room, sizeof b->room);
    struct reader *r = &b->page;
    znode_query_write(&w, &b->query);
    const enum exit_code code = znode_call(&b->master, OP_ZNODE_QUERY, &w, &b->status, r);
    if (code != EXIT_DONE) {
        return code;
    }
    if (read_left(r) == 0) {
        print_error(b->master.ctl, b->path, "%s",
                    b->status.znodes > 0
                        ? "there is no such znode; see: lockctl znode ls -R /"
                        : "this cell has no znodes, because it has had neither a ZooKeeper "
                          "client nor an import");
        return EXIT_NO_NODE;
    }
    b->kind = read_u8(r);
    b->ttl_ms = read_u64(r);
    b->stat = zk_read_stat(r);
    b->acl = reader_over(read_bytes(r));
    if (r->failed || b->kind > ZNODE_TTL || b->stat.size > ZK_PACKET_MAX) {
        print_error(b->master.ctl, b->path, "the answer is malformed; use the cell's own lockctl");
        return EXIT_OTHER;
    }
    return EXIT_DONE;
}

/* Parses the command line, reads the first page, and lets `show` continue. */
static enum exit_code browse(struct lockctl *ctl, int argc, char **argv, enum znode_query_kind kind,
                             enum exit_code (*show)(struct browsing *b))
{
    struct browsing b = {.is_recursive = false};
    if (!parse_options(ctl, argc, argv, &b)) {
        return EXIT_USAGE;
    }
    b.path = argc - optind == 1 ? argv[optind] : "";
    b.query = (struct znode_query){.kind = b.is_recursive ? ZNODE_QUERY_WALK : kind,
                                   .path = bytes_of(b.path, strlen(b.path))};
    if (!zk_path_valid(b.query.path) || b.query.path.size > ZNODE_PATH_MAX) {
        return usage_error(ctl, "expected one PATH of a znode, which begins with / and doesn't "
                                "end with one, such as /app/config");
    }
    if (!master_begin(&b.master, ctl)) {
        return EXIT_OTHER;
    }
    enum exit_code code = read_page(&b);
    code = code == EXIT_DONE ? show(&b) : code;
    if (b.status.is_importing) {
        print_error(ctl, /* name= */ NULL, UNFINISHED_IMPORT);
    }
    master_end(&b.master);
    return code;
}

/* ---------------------------------------------------------------------- ls */

static void print_name(const struct browsing *b, struct bytes name)
{
    const char *slash = b->query.path.size > 1 ? "/" : "";
    if (b->master.ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        json_object_set_new(object, "path",
                            json_sprintf("%s%s%.*s", b->path, slash, (int)name.size, name.data));
        print_line(object);
    } else { /* A path has no control characters. */
        printf("%s%s%.*s\n", b->is_recursive ? b->path : "", b->is_recursive ? slash : "",
               (int)name.size, name.data);
    }
}

static enum exit_code show_names(struct browsing *b)
{
    const struct zk_stat first = b->stat;
    const uint64_t first_zxid = b->status.zxid;
    enum exit_code code = EXIT_DONE;
    for (bool more = true; more && code == EXIT_DONE;) {
        more = read_u8(&b->page) != 0;
        while (read_left(&b->page) > 0) {
            b->query.after = read_bytes(&b->page);
            print_name(b, b->query.after);
        }
        code = more ? read_page(b) : EXIT_DONE;
    }
    if (b->is_recursive ? b->status.zxid != first_zxid : b->stat.pzxid != first.pzxid) {
        print_error(b->master.ctl, b->path,
                    "znodes have changed between the pages of this list; each "
                    "one that existed throughout is listed once");
    }
    return code;
}

/* -------------------------------------------------------------------- stat */

static const char *const kinds[] = {[ZNODE_PERSISTENT] = "persistent",
                                    [ZNODE_EPHEMERAL] = "ephemeral",
                                    [ZNODE_CONTAINER] = "container",
                                    [ZNODE_TTL] = "ttl"};

/* A zxid may exceed the integers of JSON. */
static void set_zxid(json_t *object, const char *key, int64_t zxid)
{
    json_object_set_new(object, key, json_sprintf("0x%" PRIx64, (uint64_t)zxid));
}

static json_t *json_of_stat(const struct browsing *b)
{
    const struct zk_stat *stat = &b->stat;
    json_t *object = json_object();
    set_text(object, "path", b->path);
    set_text(object, "kind", kinds[b->kind]);
    if (b->kind == ZNODE_EPHEMERAL) {
        json_object_set_new(object, "owner", json_sprintf("%016" PRIx64, stat->owner));
    } else if (b->kind == ZNODE_TTL) {
        set_number(object, "ttl_ms", b->ttl_ms);
    }
    set_number(object, "size", stat->size);
    set_number(object, "children", stat->children);
    json_object_set_new(object, "version", json_integer(stat->version));
    json_object_set_new(object, "cversion", json_integer(stat->cversion));
    json_object_set_new(object, "aversion", json_integer(stat->aversion));
    set_zxid(object, "czxid", stat->czxid);
    set_zxid(object, "mzxid", stat->mzxid);
    set_zxid(object, "pzxid", stat->pzxid);
    json_object_set_new(object, "ctime_ms", json_integer(stat->ctime_ms));
    json_object_set_new(object, "mtime_ms", json_integer(stat->mtime_ms));
    return object;
}

/* Prints the entry as zkCli's setAcl takes it, or appends it to `list` if that isn't NULL. */
static void show_entry(struct reader *acl, json_t *list)
{
    static const uint8_t bits[] = {ZK_MAY_CREATE, ZK_MAY_DELETE, ZK_MAY_READ, ZK_MAY_WRITE,
                                   ZK_MAY_ADMIN};
    const uint32_t permissions = read_u32(acl);
    const struct zk_id subject = zk_read_id(acl);
    char letters[sizeof bits + 1] = "";
    for (size_t i = 0, size = 0; i < sizeof bits; i++) {
        if ((permissions & bits[i]) != 0) {
            letters[size++] = "cdrwa"[i];
        }
    }
    if (list == NULL) {
        printf("%-9s %.*s:", "acl", (int)subject.scheme.size, subject.scheme.data);
        print_escaped((const char *)subject.id.data, subject.id.size);
        printf(":%s\n", letters);
        return;
    }
    json_t *entry = json_object();
    set_bytes(entry, "scheme", subject.scheme.data, subject.scheme.size);
    set_bytes(entry, "id", subject.id.data, subject.id.size);
    set_text(entry, "permissions", letters);
    json_array_append_new(list, entry);
}

static void print_members(json_t *object)
{
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value) {
        char time[32];
        if (json_is_string(value)) {
            printf("%-9s %s\n", key, json_string_value(value));
        } else if (strstr(key, "time_ms") != NULL) {
            time_text((uint64_t)json_integer_value(value), time);
            printf("%-9.*s %s\n", (int)strcspn(key, "_"), key, time);
        } else {
            printf("%-9s %" JSON_INTEGER_FORMAT "\n", key, json_integer_value(value));
        }
    }
}

static enum exit_code show_stat(struct browsing *b)
{
    json_t *object = json_of_stat(b);
    json_t *list = b->master.ctl->output == OUTPUT_JSON ? json_array() : NULL;
    if (list == NULL) {
        print_members(object);
    }
    for (uint32_t count = zk_read_count(&b->acl); count > 0 && !b->acl.failed; count--) {
        show_entry(&b->acl, list);
    }
    if (list == NULL) {
        json_decref(object);
    } else {
        json_object_set_new(object, "acl", list);
        print_line(object);
    }
    return EXIT_DONE;
}

/* --------------------------------------------------------------------- get */

/* Begins again if the data changes between two pages. */
static enum exit_code read_data(struct browsing *b, struct writer *data, bool *ret_is_null)
{
    const uint64_t deadline_ms = clock_now_ms() + b->master.ctl->timeout_ms;
    enum exit_code code = EXIT_DONE;
    for (int64_t mzxid = b->stat.mzxid; code == EXIT_DONE; code = read_page(b)) {
        *ret_is_null = read_u8(&b->page) != 0;
        const size_t size = read_left(&b->page);
        if (b->query.offset == 0 || b->stat.mzxid == mzxid) {
            write_raw(data, read_raw(&b->page, size), size);
            if (data->size >= b->stat.size) {
                break;
            }
        } else if (clock_now_ms() < deadline_ms) {
            data->size = 0;
        } else {
            print_error(b->master.ctl, b->path,
                        "the data changes faster than it can be read; try "
                        "again, or raise --timeout");
            return EXIT_AGAIN;
        }
        mzxid = b->stat.mzxid;
        b->query.offset = (uint32_t)data->size;
    }
    return code;
}

static enum exit_code show_data(struct browsing *b)
{
    uint8_t *room = znode_resize(/* memory= */ NULL, ZK_PACKET_MAX);
    struct writer data = writer_over(room, ZK_PACKET_MAX);
    bool is_null = false;
    const enum exit_code code = read_data(b, &data, &is_null);
    if (code == EXIT_DONE && b->master.ctl->output == OUTPUT_JSON) {
        json_t *object = json_of_stat(b);
        if (is_null) {
            json_object_set_new(object, "data", json_null());
        } else {
            set_bytes(object, "data", data.data, data.size);
        }
        print_line(object);
    } else if (code == EXIT_DONE && data.size > 0) {
        fwrite(data.data, 1, data.size, stdout);
        if (data.data[data.size - 1] != '\n' && isatty(STDOUT_FILENO)) {
            putchar('\n'); /* Or the shell's prompt would follow the data. */
        }
    }
    free(room);
    return code;
}

/* ----------------------------------------------------------------- command */

static enum exit_code list_znodes(struct lockctl *ctl, int argc, char **argv)
{
    return browse(ctl, argc, argv, ZNODE_QUERY_LIST, show_names);
}

static enum exit_code get_znode(struct lockctl *ctl, int argc, char **argv)
{
    return browse(ctl, argc, argv, ZNODE_QUERY_DATA, show_data);
}

static enum exit_code stat_znode(struct lockctl *ctl, int argc, char **argv)
{
    return browse(ctl, argc, argv, ZNODE_QUERY_STAT, show_stat);
}

static enum exit_code import_znodes(struct lockctl *ctl, int argc, char **argv)
{
    struct import_options options = {.hosts = NULL};
    struct master m;
    if (!parse_options(ctl, argc, argv, &options)) {
        return EXIT_USAGE;
    }
    if (argc - optind != !options.aborts || (options.aborts && options.replaces)) {
        return usage_error(ctl, "expected HOSTS, such as zk1:2181,zk2:2181, or only --abort");
    }
    if (options.allows_empty && !options.replaces) {
        return usage_error(ctl, "--allow-empty needs --replace");
    }
    if ((options.cert == NULL) != (options.key == NULL) ||
        (options.cert != NULL && options.ca == NULL)) {
        return usage_error(ctl, "--source-cert and --source-key need each other, and --source-ca");
    }
    options.hosts = argv[optind];
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    const enum exit_code code = znode_import(&m, &options);
    master_end(&m);
    return code;
}

static const struct option_row znode_ls_options[] = {
    {"recursive", .letters = "rR", SETS_FLAG(struct browsing, is_recursive),
     .help = "print the paths of all znodes below PATH"},
    OPTIONS_END};

static const struct option_row znode_import_options[] = {
    {"replace", SETS_FLAG(struct import_options, replaces),
     .help = "delete the znodes that the cell has, once the source is read"},
    {"allow-empty", SETS_FLAG(struct import_options, allows_empty), .rank = 1,
     .help = "with --replace, accept a source that has no znode to import"},
    {"abort", SETS_FLAG(struct import_options, aborts), .excludes = {"replace"},
     .help = "delete the znodes of an unfinished import, and admit ZooKeeper's clients again"},
    {"source-auth", .argument = "FILE", SETS_TEXT(struct import_options, auth_file),
     .completes = COMPLETE_FILE,
     .help = "authenticate to the source by digest, with each line USER:PASSWORD of FILE; the "
             "default is the lines of LOCKD_ZOOKEEPER_AUTH"},
    {"source-ca", .argument = "FILE", SETS_TEXT(struct import_options, ca),
     .completes = COMPLETE_FILE,
     .help = "connect to the source by TLS, and trust the CAs in this PEM file"},
    {"source-cert", .argument = "FILE", SETS_TEXT(struct import_options, cert),
     .completes = COMPLETE_FILE, .help = "show this PEM certificate to the source"},
    {"source-key", .argument = "FILE", SETS_TEXT(struct import_options, key),
     .completes = COMPLETE_FILE, .help = "the key of that certificate"},
    OPTIONS_END};

const struct command znode_command = {
    .name = "znode",
    .run = run_verb,
    .driver = DRIVER_COMMAND,
    .stops_at_operand = true,
    .forms = {{.verb = "ls", .operands = "PATH", .run = list_znodes, .options = znode_ls_options,
               .help = "print the names of a znode's children"},
              {.verb = "get", .operands = "PATH", .run = get_znode,
               .help = "print a znode's data"},
              {.verb = "stat", .operands = "PATH", .run = stat_znode,
               .help = "print a znode's kind, stat and ACL, without the hashes of passwords"},
              {.verb = "import", .operands = "{HOSTS | --abort}", .run = import_znodes,
               .options = znode_import_options,
               .help = "copy the tree of the ZooKeeper ensemble at HOST[:PORT],... into the cell"}},
    .summary = "Read the znodes of ZooKeeper's clients, or import them.",
    .text = "Znodes have a tree of their own, apart from the cell's files. These commands\n"
            "ignore the ACLs of znodes, and need the same rights as backup.\n",
    .notes = "An import skips ephemeral znodes, and makes containers and TTL znodes persistent.\n"
             "It fails if the source changes meanwhile, so stop the source's clients first.\n"};
