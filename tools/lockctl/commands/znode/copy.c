/* SPDX-License-Identifier: Apache-2.0
 *
 * copy.c -- reads ZooKeeper's tree into memory, so that all of it is checked before the cell is
 * changed.
 *
 * ZooKeeper has no snapshot read.  But each change of a znode, of its ACL or of its list of
 * children changes its stat.  So if a second pass finds every stat as the first one did, the copy
 * is the tree as it was between the passes.
 */
#include "tools/lockctl/commands/znode/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    WINDOW = 256, /* Znodes whose replies may be outstanding. */
    PROBLEMS_SHOWN = 20,
    SUBJECT_MAX = 1023, /* Bytes of an x509 identity. */
    HASH_SIZE = 28,     /* Of SHA-1, in base64. */
};

#define NEEDS_RIGHTS                                                                           \
    "give credentials with READ and ADMIN on it, or the super user's, by --source-auth"

/* The result ends with a NUL, which its size doesn't count. */
static struct bytes duplicate(struct bytes head, struct bytes middle, struct bytes tail)
{
    const size_t size = head.size + middle.size + tail.size;
    struct writer w = writer_over(znode_resize(/* memory= */ NULL, size + 1), size + 1);
    write_raw(&w, head.data, head.size);
    write_raw(&w, middle.data, middle.size);
    write_raw(&w, tail.data, tail.size);
    write_u8(&w, 0);
    return bytes_of(w.data, size);
}

static void add_znode(struct copy *copy, struct bytes parent, struct bytes name)
{
    if (copy->count == copy->capacity) {
        copy->capacity = 2 * copy->capacity + WINDOW;
        copy->znodes = znode_resize(copy->znodes, copy->capacity * sizeof *copy->znodes);
    }
    const struct bytes slash = parent.size == 1 ? ZK_TEXT("") : ZK_TEXT("/");
    copy->znodes[copy->count++] = (struct copied){.entry.path = duplicate(parent, slash, name)};
}

void copy_free(struct copy *copy)
{
    for (size_t i = 0; i < copy->count; i++) {
        free((void *)copy->znodes[i].entry.path.data);
        free((void *)copy->znodes[i].entry.acl.data);
        free((void *)copy->znodes[i].entry.piece.data);
    }
    free(copy->znodes);
}

static const char *path_of(const struct copied *znode)
{
    return (const char *)znode->entry.path.data;
}

static enum exit_code report_change(const struct lockctl *ctl, const struct copied *znode)
{
    print_error(ctl, path_of(znode),
                "the source has changed during the import; stop its clients, wait until their "
                "sessions have ended, and import again");
    return EXIT_AGAIN;
}

static enum exit_code report_reply(const struct lockctl *ctl, const struct copied *znode,
                                   const struct source_reply *reply)
{
    if (reply->error == ZK_NO_NODE) {
        return report_change(ctl, znode);
    }
    print_error(ctl, path_of(znode), "the source's reply is an error, or malformed (%s, %d); see "
                "its log", zk_error_name(reply->error), (int)reply->error);
    return EXIT_OTHER;
}

/* Requests wait until half of the window is free, so that one packet carries many. */
static size_t ask_until(const struct copy *copy, size_t asked, size_t done)
{
    return asked - done > WINDOW / 2 ? asked : min_of(copy->count, done + WINDOW);
}

/* A follower may lag. */
static bool catch_up(struct source *source)
{
    struct source_reply reply;
    source_ask(source, ZK_SYNC, ZK_TEXT("/"));
    return source_reply(source, &reply);
}

/* -------------------------------------------------------------------- read */

static bool is_within(const char *path, const char *top)
{
    const size_t size = strlen(top);
    return strncmp(path, top, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

/* These describe the ensemble and its quotas, which lockd doesn't enforce. */
static bool is_reserved(const char *path)
{
    return strcmp(path, "/zookeeper") == 0 || is_within(path, "/zookeeper/config") ||
           is_within(path, "/zookeeper/quota");
}

static bool has_entry(struct bytes acl, bool (*matches)(struct zk_id subject))
{
    struct reader r = reader_over(acl);
    for (uint32_t count = zk_read_count(&r); count > 0 && !r.failed; count--) {
        (void)read_u32(&r);
        if (matches(zk_read_id(&r))) {
            return true;
        }
    }
    return false;
}

static bool is_masked(struct zk_id subject)
{
    return bytes_equal(subject.scheme, ZK_TEXT("digest")) && subject.id.size >= 2 &&
           memcmp(subject.id.data + subject.id.size - 2, ":x", 2) == 0;
}

/* Java garbles subjects that aren't in UTF-8, and ZooKeeper garbles characters beyond U+FFFF.
 * lockd doesn't imitate that, because different subjects would become one identity. */
static bool admits_nobody(struct zk_id subject)
{
    const uint8_t *id = subject.id.data;
    const size_t size = subject.id.size;
    if (bytes_equal(subject.scheme, ZK_TEXT("digest"))) {
        return size <= HASH_SIZE || id[size - HASH_SIZE - 1] != ':';
    }
    bool is_unfit = size > SUBJECT_MAX;
    for (size_t i = 0; i + 3 <= size; i++) {
        is_unfit = is_unfit || memcmp(id + i, "\xef\xbf\xbd", 3) == 0 ||
                   memcmp(id + i, "\\00", 3) == 0 || (id[i] == 0xed && id[i + 1] >= 0xa0);
    }
    return is_unfit && bytes_equal(subject.scheme, ZK_TEXT("x509"));
}

/* Each of these results ends with a stat.  Only the first stat counts, because a later one would
 * hide a change between the replies. */
static void take_results(struct copy *copy, size_t index, enum zk_type type, struct reader *r)
{
    struct znode_entry *entry = &copy->znodes[index].entry;
    const struct bytes path = entry->path, none = ZK_TEXT("");
    const size_t start = r->at;
    if (type == ZK_GET_CHILDREN2) {
        for (uint32_t count = zk_read_count(r); count > 0 && !r->failed; count--) {
            add_znode(copy, path, zk_read_string(r));
        }
        copy->znodes[index].entry.stat = zk_read_stat(r);
    } else if (type == ZK_GET_DATA) {
        const uint32_t size = read_u32(r);
        const uint8_t *data = size == UINT32_MAX ? NULL : read_raw(r, size);
        if (data != NULL) {
            entry->piece = duplicate(bytes_of(data, size), none, none);
        }
    } else {
        for (uint32_t count = zk_read_count(r); count > 0 && !r->failed; count--) {
            (void)read_u32(r);
            (void)zk_read_id(r);
        }
        entry->acl = duplicate(bytes_of(r->data + start, r->at - start), none, none);
    }
}

/* Counts the znode, and prints why it can't be imported.  Returns the exit code for that. */
static enum exit_code judge(const struct lockctl *ctl, struct copy *copy, struct copied *znode,
                            bool is_readable)
{
    const struct znode_entry *entry = &znode->entry;
    const bool is_ephemeral = entry->stat.owner != 0 && entry->stat.children == 0;
    znode->is_skipped = is_reserved(path_of(znode)) || is_ephemeral;
    if (!is_readable && strcmp(path_of(znode), "/zookeeper") == 0) {
        print_error(ctl, path_of(znode), "warning: it is unreadable, so its children are skipped");
    }
    if (znode->is_skipped) {
        *(is_ephemeral ? &copy->ephemerals : &copy->reserved) += 1;
        return EXIT_DONE;
    }
    const bool hides = is_readable && has_entry(entry->acl, is_masked);
    const char *denial = !is_readable ? "it is unreadable"
                         : hides      ? "the source hides the hashes in its ACL"
                                      : NULL;
    if (denial == NULL && entry->piece.size != entry->stat.size) {
        return report_change(ctl, znode);
    }
    const char *flaw = denial != NULL ? denial : znode_entry_flaw(entry);
    if (flaw != NULL && copy->problems++ < PROBLEMS_SHOWN) {
        print_error(ctl, path_of(znode), "%s; %s", flaw,
                    denial != NULL ? NEEDS_RIGHTS : "change or delete it in the source");
    }
    if (flaw == NULL && has_entry(entry->acl, admits_nobody) && copy->warnings++ < PROBLEMS_SHOWN) {
        print_error(ctl, path_of(znode),
                    "warning: an entry of its ACL will admit no client, because its digest isn't "
                    "SHA-1, or its x509 subject is garbled or too long; set the ACL again in the "
                    "cell, as the superuser");
    }
    copy->imported += entry->path.size > 1;
    copy->bytes += entry->path.size - zk_parent_path(entry->path).size + entry->piece.size;
    return flaw == NULL ? EXIT_DONE : denial != NULL ? EXIT_DENIED : EXIT_CONFLICT;
}

static const enum zk_type reads[] = {ZK_GET_CHILDREN2, ZK_GET_DATA, ZK_GET_ACL};

static enum exit_code read_znode(const struct lockctl *ctl, struct source *source,
                                 struct copy *copy, size_t index)
{
    bool is_readable = true;
    for (size_t i = 0; i < sizeof reads / sizeof reads[0]; i++) {
        struct source_reply reply;
        if (!source_reply(source, &reply)) {
            return EXIT_UNAVAILABLE;
        }
        copy->zxid = max_of(copy->zxid, reply.zxid);
        is_readable = is_readable && reply.error != ZK_NO_AUTH;
        if (reply.error == ZK_OK) {
            take_results(copy, index, reads[i], &reply.results);
        }
        if (reply.results.failed || (reply.error != ZK_OK && reply.error != ZK_NO_AUTH)) {
            return report_reply(ctl, &copy->znodes[index], &reply);
        }
    }
    return judge(ctl, copy, &copy->znodes[index], is_readable);
}

enum exit_code copy_read(const struct lockctl *ctl, struct source *source, struct copy *copy)
{
    enum exit_code first = EXIT_DONE;
    if (!catch_up(source)) {
        return EXIT_UNAVAILABLE;
    }
    add_znode(copy, ZK_TEXT(""), ZK_TEXT(""));
    for (size_t done = 0, asked = 0; done < copy->count; done++) {
        for (const size_t end = ask_until(copy, asked, done); asked < end; asked++) {
            for (size_t i = 0; i < sizeof reads / sizeof reads[0]; i++) {
                source_ask(source, reads[i], copy->znodes[asked].entry.path);
            }
        }
        const enum exit_code code = read_znode(ctl, source, copy, done);
        if (code != EXIT_DONE && code != EXIT_DENIED && code != EXIT_CONFLICT) {
            return code;
        }
        first = first == EXIT_DONE ? code : first;
    }
    if (copy->problems > PROBLEMS_SHOWN) {
        print_error(ctl, /* name= */ NULL, "%" PRIu64 " more znodes can't be imported",
                    copy->problems - PROBLEMS_SHOWN);
    }
    if (copy->warnings > PROBLEMS_SHOWN) {
        print_error(ctl, "warning", "%" PRIu64 " more znodes have such an ACL",
                    copy->warnings - PROBLEMS_SHOWN);
    }
    if (first == EXIT_DONE && copy->zxid > ZNODE_IMPORT_ZXID_MAX) {
        print_error(ctl, /* name= */ NULL, "the source's zxid is above 2^61, so a cell can't "
                                           "continue it; create the znodes with a client instead");
        return EXIT_CONFLICT;
    }
    return first;
}

/* ------------------------------------------------------------------ verify */

static bool is_unchanged(const struct zk_stat *a, const struct zk_stat *b)
{
    return a->czxid == b->czxid && a->mzxid == b->mzxid && a->pzxid == b->pzxid &&
           a->version == b->version && a->cversion == b->cversion && a->aversion == b->aversion;
}

enum exit_code copy_verify(const struct lockctl *ctl, struct source *source,
                           const struct copy *copy)
{
    if (!catch_up(source)) {
        return EXIT_UNAVAILABLE;
    }
    for (size_t done = 0, asked = 0; done < copy->count; done++) {
        const struct copied *znode = &copy->znodes[done];
        struct source_reply reply;
        for (const size_t end = ask_until(copy, asked, done); asked < end; asked++) {
            source_ask(source, ZK_EXISTS, copy->znodes[asked].entry.path);
        }
        if (!source_reply(source, &reply)) {
            return EXIT_UNAVAILABLE;
        }
        if (znode->is_skipped) {
            continue;
        }
        const struct zk_stat stat = zk_read_stat(&reply.results);
        if (reply.error != ZK_OK || reply.results.failed) {
            return report_reply(ctl, znode, &reply);
        }
        if (!is_unchanged(&stat, &znode->entry.stat)) {
            return report_change(ctl, znode);
        }
    }
    return EXIT_DONE;
}
