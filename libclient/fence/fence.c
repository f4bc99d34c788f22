/* SPDX-License-Identifier: Apache-2.0
 *
 * fence.c -- the marks of a fence, and which tokens it accepts.
 *
 * The contract is in lockd_fence.h.  Invariants:
 *
 *   F1  An accepted token is at most the mark of its name; or the name has no mark, and the
 *       token is at most the floor.  So an older token is refused.
 *   F2  F1 holds on disk before the token is accepted, and so also after a crash.
 *   F3  Marks and floor never decrease.
 *
 * A change is one line, appended and synced.  After a crash, a line that was not synced may be
 * in the file completely, in part or not at all; its token was not accepted.
 *
 * Opening a fence rewrites its file before any token is accepted.  Otherwise, after a failed
 * sync, the page cache could show a mark that the disk doesn't have.
 */
#include "libclient/fence/fence.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/base/hash_table.h"
#include "paxos/base/list.h"

enum {
    NAMES_DEFAULT = 65536,
    NAMES_MAX = 1048576,
    APPENDED_MIN = 65536, /* Rewrite the file only after more appended bytes than this. */
};

struct fence_entry {
    struct list age;
    struct hash_link by_name;
    uint64_t token;
    uint64_t hash;
    char name[];
};

struct lockd_fence {
    struct fence_disk disk;
    bool broken; /* A write failed, so the content of the disk is uncertain. */
    uint64_t floor;
    struct list ages;        /* Of marks, least recently checked first. */
    struct hash_table names; /* Its buckets are allocated once, for names_max. */
    size_t names_max;
    uint64_t chain;           /* Of the whole file. */
    size_t written, appended; /* Bytes at the last rewrite, and appended since. */
};

static enum lockd_rc set_broken(struct lockd_fence *f, enum lockd_rc rc)
{
    assert(rc != LOCKD_OK);
    f->broken = true;
    return rc;
}

/* -------------------------------------------------------------------- marks */

/* The low bits of FNV-1a are its weakest. */
static uint64_t hash_of(const char *name)
{
    const uint64_t hash = fence_hash(FENCE_HASH_START, name, strlen(name));
    return hash ^ hash >> 32;
}

static bool is_name(const struct hash_link *link, const void *key)
{
    return strcmp(HASH_ELEMENT(link, const struct fence_entry, by_name)->name, key) == 0;
}

static struct fence_entry *find(const struct lockd_fence *f, const char *name)
{
    struct hash_link *link = hash_table_find(&f->names, hash_of(name), is_name, name);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct fence_entry, by_name);
}

static struct fence_entry *mark_new(const char *name, uint64_t token)
{
    const size_t size = strlen(name) + 1;
    struct fence_entry *m = malloc(sizeof *m + size);
    if (m != NULL) {
        *m = (struct fence_entry){.token = token, .hash = hash_of(name)};
        memcpy(m->name, name, size);
    }
    return m;
}

static void insert(struct lockd_fence *f, struct fence_entry *m)
{
    hash_table_add(&f->names, &m->by_name, m->hash);
    list_push_back(&f->ages, &m->age);
}

static struct fence_entry *least_recent(const struct lockd_fence *f)
{
    assert(!list_empty(&f->ages));
    return LIST_ELEMENT(f->ages.next, struct fence_entry, age);
}

static void touch(struct lockd_fence *f, struct fence_entry *m)
{
    list_remove(&m->age);
    list_push_back(&f->ages, &m->age);
}

/* Drops a mark.  F1: raises the floor, so that older tokens of the name stay refused. */
static void forget(struct lockd_fence *f, struct fence_entry *m)
{
    hash_table_remove(&f->names, &m->by_name, m->hash);
    list_remove(&m->age);
    if (m->token > f->floor) {
        f->floor = m->token;
    }
    free(m);
}

/* ------------------------------------------------------------------- file */

/* Replaces the file by one with the current marks. */
static enum lockd_rc rewrite(struct lockd_fence *f)
{
    struct fence_text t = {.capacity = FENCE_HEAD_MAX, .chain = FENCE_HASH_START};
    for (const struct list *at = f->ages.next; at != &f->ages; at = at->next) {
        const struct fence_entry *m = LIST_ELEMENT(at, const struct fence_entry, age);
        t.capacity += FENCE_LINE_MAX - 2 * FENCE_ENCODED_MAX + 3 * strlen(m->name);
    }
    t.data = malloc(t.capacity);
    if (t.data == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    fence_put_head(&t, f->floor, f->names.count);
    for (const struct list *at = f->ages.next; at != &f->ages; at = at->next) {
        const struct fence_entry *m = LIST_ELEMENT(at, const struct fence_entry, age);
        fence_put_record(&t, m->token, m->name, /* forgotten= */ NULL);
    }
    const enum lockd_rc rc = f->disk.replace(f->disk.context, t.data, t.size);
    free(t.data);
    if (rc != LOCKD_OK) {
        return set_broken(f, rc);
    }
    f->chain = t.chain;
    f->written = t.size;
    f->appended = 0;
    return LOCKD_OK;
}

/* F2: records durably that `name` has this mark and, unless NULL, that `forgotten` has none. */
static enum lockd_rc append_record(struct lockd_fence *f, uint64_t token, const char *name,
                                   const char *forgotten)
{
    char line[FENCE_LINE_MAX];
    struct fence_text t = {.data = line, .capacity = sizeof line, .chain = f->chain};
    if (f->appended > f->written + APPENDED_MIN) {
        const enum lockd_rc rc = rewrite(f);
        if (rc != LOCKD_OK) {
            return rc;
        }
        t.chain = f->chain;
    }
    fence_put_record(&t, token, name, forgotten);
    enum lockd_rc rc = f->disk.append(f->disk.context, t.data, t.size);
    if (rc == LOCKD_OK) {
        rc = f->disk.sync(f->disk.context);
    }
    if (rc != LOCKD_OK) {
        return set_broken(f, rc);
    }
    f->chain = t.chain;
    f->appended += t.size;
    return LOCKD_OK;
}

/* ------------------------------------------------------------------ opening */

static enum lockd_rc load_record(struct lockd_fence *f, const struct fence_record *r)
{
    struct fence_entry *m = find(f, r->name);
    struct fence_entry *gone = r->forgotten[0] != 0 ? find(f, r->forgotten) : NULL;
    if (r->token <= (m != NULL ? m->token : 0) || (r->forgotten[0] != 0 && gone == NULL) ||
        (gone != NULL && m != NULL)) {
        return LOCKD_E_PROTOCOL; /* F3: a fence never writes that. */
    }
    if (m != NULL) {
        m->token = r->token;
        touch(f, m);
        return LOCKD_OK;
    }
    if (gone != NULL) {
        forget(f, gone);
    }
    m = mark_new(r->name, r->token);
    if (m == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    insert(f, m);
    return LOCKD_OK;
}

static enum lockd_rc load(struct lockd_fence *f, const char *text, size_t size)
{
    struct fence_reader r = {.data = text, .size = size, .chain = FENCE_HASH_START};
    uint64_t count, taken = 0;
    if (!fence_take_head(&r, &f->floor, &count)) {
        return LOCKD_E_PROTOCOL;
    }
    for (struct fence_record record; r.at < r.size; taken++) {
        if (!fence_take_record(&r, &record)) {
            /* Only the last append may be incomplete. */
            return taken >= count && fence_torn(&r) ? LOCKD_OK : LOCKD_E_PROTOCOL;
        }
        const enum lockd_rc rc = load_record(f, &record);
        if (rc != LOCKD_OK) {
            return rc;
        }
    }
    return taken >= count ? LOCKD_OK : LOCKD_E_PROTOCOL;
}

static enum lockd_rc read_all(struct lockd_fence *f)
{
    char *text = NULL;
    size_t size = 0;
    enum lockd_rc rc = f->disk.read(f->disk.context, &text, &size);
    if (rc == LOCKD_OK && text != NULL) {
        rc = load(f, text, size);
    }
    free(text);
    return rc;
}

static void fence_free(struct lockd_fence *f)
{
    for (struct list *at = f->ages.next; at != &f->ages;) {
        struct fence_entry *m = LIST_ELEMENT(at, struct fence_entry, age);
        at = at->next;
        free(m);
    }
    free(f->names.first);
    free(f);
}

static struct lockd_fence *fence_new(const struct fence_disk *disk, size_t names_max)
{
    struct lockd_fence *f = calloc(1, sizeof *f);
    if (f == NULL) {
        return NULL;
    }
    *f = (struct lockd_fence){.disk = *disk, .names_max = names_max, .names.buckets = 1};
    list_init(&f->ages);
    while (f->names.buckets < names_max) {
        f->names.buckets *= 2;
    }
    f->names.first = calloc(f->names.buckets, sizeof(struct hash_link *));
    if (f->names.first == NULL) {
        fence_free(f);
        return NULL;
    }
    return f;
}

enum lockd_rc fence_open(const struct fence_disk *disk,
                         const struct lockd_fence_options *options,
                         struct lockd_fence **ret_fence)
{
    struct lockd_fence_options o = {.size = sizeof o};
    if (options != NULL) {
        memcpy(&o, options, options->size < sizeof o ? options->size : sizeof o);
    }
    if (o.names_max > NAMES_MAX) {
        return invalid("options->names_max must be at most 1048576");
    }
    struct lockd_fence *f = fence_new(disk, o.names_max != 0 ? o.names_max : NAMES_DEFAULT);
    if (f == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    enum lockd_rc rc = read_all(f);
    while (rc == LOCKD_OK && f->names.count > f->names_max) {
        forget(f, least_recent(f)); /* The fence was opened with a larger names_max before. */
    }
    if (rc == LOCKD_OK) {
        rc = rewrite(f);
    }
    if (rc != LOCKD_OK) {
        fence_free(f);
        return rc;
    }
    *ret_fence = f;
    return LOCKD_OK;
}

void lockd_fence_close(struct lockd_fence *fence)
{
    if (fence != NULL) {
        fence->disk.close(fence->disk.context);
        fence_free(fence);
    }
}

/* ----------------------------------------------------------------- checking */

/* Gives a new name its mark.  If there is no room, drops the least recently checked mark. */
static enum lockd_rc admit(struct lockd_fence *f, const char *name, uint64_t token)
{
    struct fence_entry *gone = f->names.count < f->names_max ? NULL : least_recent(f);
    struct fence_entry *m = mark_new(name, token);
    if (m == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    const enum lockd_rc rc = append_record(f, token, name, gone != NULL ? gone->name : NULL);
    if (rc != LOCKD_OK) {
        free(m);
        return rc;
    }
    if (gone != NULL) {
        forget(f, gone);
    }
    insert(f, m);
    assert(f->names.count <= f->names_max);
    return LOCKD_OK;
}

static enum lockd_rc advance(struct lockd_fence *f, struct fence_entry *m, uint64_t token)
{
    assert(token > m->token);
    const enum lockd_rc rc = append_record(f, token, m->name, /* forgotten= */ NULL);
    if (rc == LOCKD_OK) {
        m->token = token;
    }
    return rc;
}

static bool valid_name(const char *name)
{
    const size_t size = name == NULL ? 0 : strlen(name);
    return size > 0 && size <= LOCKD_FENCE_NAME_MAX;
}

enum lockd_rc lockd_fence_check(struct lockd_fence *fence, const char *name, uint64_t token)
{
    if (fence == NULL) {
        return INVALID_NULL(fence);
    }
    if (!valid_name(name)) {
        return invalid("name must have 1 to 1280 bytes");
    }
    if (token == 0 || token > FENCE_TOKEN_MAX) {
        return invalid("token must be from 1 to 2^53 - 1; a lock that isn't held has the token 0");
    }
    if (fence->broken) {
        return LOCKD_E_SYSTEM;
    }
    struct fence_entry *m = find(fence, name);
    if (m == NULL) {
        return token < fence->floor ? LOCKD_E_STALE : admit(fence, name, token);
    }
    touch(fence, m);
    if (token < m->token) {
        return LOCKD_E_STALE;
    }
    return token == m->token ? LOCKD_OK : advance(fence, m, token);
}

/* Cuts off the part after the last colon and returns it; "" if there is no colon. */
static const char *cut_last(char *text)
{
    char *colon = strrchr(text, ':');
    if (colon == NULL) {
        return "";
    }
    *colon = 0;
    return colon + 1;
}

enum lockd_rc lockd_fence_check_sequencer(struct lockd_fence *fence, const char *sequencer)
{
    char name[LOCKD_FENCE_NAME_MAX + sizeof ":exclusive:9007199254740991"];
    const size_t size = sequencer == NULL ? 0 : strlen(sequencer);
    uint64_t token;
    if (size >= sizeof name) {
        return invalid("sequencer is too long: its name has at most 1280 bytes");
    }
    memcpy(name, size == 0 ? "" : sequencer, size + 1);
    const char *number = cut_last(name);
    const char *mode = cut_last(name);
    if (!fence_parse_number(number, strlen(number), &token) ||
        (strcmp(mode, "exclusive") != 0 && strcmp(mode, "shared") != 0)) {
        return invalid("sequencer must be NAME:MODE:TOKEN, as lockd_lock_sequencer() returns it");
    }
    return lockd_fence_check(fence, name, token);
}

uint64_t lockd_fence_mark(const struct lockd_fence *fence, const char *name)
{
    const struct fence_entry *m = valid_name(name) ? find(fence, name) : NULL;
    return m != NULL ? m->token : 0;
}

uint64_t lockd_fence_floor(const struct lockd_fence *fence)
{
    return fence->floor;
}
