/* SPDX-License-Identifier: Apache-2.0
 *
 * znodes.c -- /znodes/PATH: a znode with its children, data, stat and ACL.
 *
 * The page makes the same queries as `lockctl znode`.  They ignore the ACLs of znodes, so only
 * operators get it.
 */
#include "lockd/http/views/internal.h"

#include "lease/api/group_map.h"
#include "lease/znode/operator.h"
#include "paxos/base/min_max.h"

#include <string.h>

/* A request has at most 16 KiB, and each byte of an address may take three. */
enum { LINKED_PATH_MAX = 3000, CURSOR_MAX = 1024 };

struct znodes {
    unsigned show;
    size_t path_size;
    uint8_t path[ZNODE_PATH_MAX + 1]; /* A child's name may follow. */
    uint8_t answer[ZNODE_MESSAGE_MAX], other_answer[ZNODE_MESSAGE_MAX];
};

/* A decoded answer, from which it borrows. */
struct found {
    enum znode_kind kind;
    uint64_t ttl_ms;
    struct zk_stat stat;
    struct bytes acl;
    struct reader page;
};

static const char *const kinds[] = {[ZNODE_PERSISTENT] = "persistent",
                                    [ZNODE_EPHEMERAL] = "ephemeral",
                                    [ZNODE_CONTAINER] = "container",
                                    [ZNODE_TTL] = "time to live"};

static struct bytes own_path(const struct view *v)
{
    const struct znodes *z = v->own;
    return bytes_of(z->path, z->path_size);
}

/* False: there is no such znode. */
static bool ask(const struct view *v, struct znode_query query, uint8_t room[ZNODE_MESSAGE_MAX],
                struct found *ret_found)
{
    struct writer w = writer_over(room, ZNODE_MESSAGE_MAX);
    znode_query_answer(v->source->state, &query, &w);
    struct reader r = reader_over(bytes_of(room, w.size));
    (void)znode_status_read(&r);
    ret_found->kind = (enum znode_kind)read_u8(&r);
    ret_found->ttl_ms = read_u64(&r);
    ret_found->stat = zk_read_stat(&r);
    ret_found->acl = read_bytes(&r);
    ret_found->page = r;
    return !r.failed;
}

/* ----------------------------------------------------------------- children */

static void put_child(const struct view *v, struct wire_buffer *b, struct bytes name)
{
    struct znodes *z = v->own;
    struct found child;
    const size_t start = z->path_size + (z->path_size > 1);
    z->path[z->path_size] = '/';
    memcpy(z->path + start, name.data, name.size);
    const struct znode_query query = {.kind = ZNODE_QUERY_STAT,
                                      .path = bytes_of(z->path, start + name.size)};
    (void)ask(v, query, z->other_answer, &child);
    HTML(b, "<tr><th scope=\"row\">");
    if (query.path.size <= LINKED_PATH_MAX) {
        HTML(b, "<a class=\"name\" dir=\"auto\" href=\"");
        frame_put_url(b, v->frame, "znodes", query.path);
        HTML(b, "\">");
        html_name_text(b, name);
        HTML(b, "</a>");
    } else {
        html_name(b, name);
        HTML(b, " <small>The path is too long for a link.</small>");
    }
    if (child.kind != ZNODE_PERSISTENT) {
        wire_printf(b, " <span class=\"tag\">%s</span>", kinds[child.kind]);
    }
    HTML(b, "</th><td>");
    html_count(b, child.stat.children);
    HTML(b, "</td><td>");
    html_bytes(b, child.stat.size);
    HTML(b, "</td><td>");
    if (child.stat.mtime_ms > 0) {
        put_age(v, b, (uint64_t)child.stat.mtime_ms);
        HTML(b, " ago");
    }
    HTML(b, "</td></tr>\n");
}

/* `last` is the last name of a page that isn't the last one. */
static void put_next_page(const struct view *v, struct wire_buffer *b, struct bytes last)
{
    char cursor[CURSOR_MAX + 1];
    const size_t size = min_of(last.size, CURSOR_MAX);
    memcpy(cursor, last.data, size);
    cursor[size] = '\xff'; /* No name has this byte. */
    if (last.size > size) {
        HTML(b, "<p class=\"more\">The next page skips names that begin with the same 1,024 bytes "
                "as the last one. <code>lockctl znode ls</code> lists all.</p>\n");
    }
    const struct bytes after = bytes_of(cursor, size + (last.size > size));
    put_pager(v, b, &after);
}

static void put_children(const struct view *v, struct wire_buffer *b, struct reader page)
{
    bool more = read_u8(&page) != 0;
    struct bytes last = {.data = NULL};
    HTML(b, "<section>\n<h2>Children</h2>\n");
    put_search_form(v, b, "Start of a name");
    for (uint32_t count = 0; read_left(&page) > 0; count++) {
        const struct bytes name = read_bytes(&page);
        const bool matches =
            name.size >= v->typed.size && memcmp(name.data, v->typed.chars, v->typed.size) == 0;
        if (!matches || count == VIEW_ROWS) {
            more = matches;
            break;
        }
        if (count == 0) {
            begin_table(b, "files", "Name|Children|Size|Modified|");
        }
        put_child(v, b, name);
        last = name;
    }
    if (last.size > 0) {
        end_table(b);
    } else {
        HTML(b, "<p>No name matches.</p>\n");
    }
    if (more && last.size > 0) {
        put_next_page(v, b, last);
    } else {
        put_pager(v, b, /* after= */ NULL);
    }
    HTML(b, "</section>\n");
}

/* As view_list_after(), for longer names. */
static struct bytes list_after(const struct view *v, uint8_t room[VIEW_SEARCH_MAX + 1])
{
    if (v->url.after[0] != '\0' || v->typed.size == 0) {
        return bytes_of(v->url.after, strlen(v->url.after));
    }
    memcpy(room, v->typed.chars, v->typed.size);
    room[v->typed.size - 1]--;
    room[v->typed.size] = 0xff;
    return bytes_of(room, v->typed.size + 1);
}

/* ----------------------------------------------------------------- the rest */

static void put_heading(const struct view *v, struct wire_buffer *b)
{
    struct bytes rest = v->name, part = ZK_TEXT("Znodes");
    size_t through = 0;
    HTML(b, "<h1>");
    while (rest.size > 0) {
        frame_begin_link(b, v->frame, "znodes/", bytes_of(v->name.data, through));
        html_name(b, part);
        HTML(b, "</a><span>/</span>");
        part = group_cut(&rest, '/');
        through = (size_t)(part.data - v->name.data) + part.size;
    }
    html_name(b, part);
    HTML(b, "</h1>\n");
    if (znode_counts(v->source->state).is_importing) {
        HTML(b, "<p class=\"alert\">An import is unfinished, so znodes may be missing.</p>\n");
    }
}

/* Appends the data to `direct`.  Returns whether it is null. */
static bool collect_data(struct view *v, uint32_t size)
{
    struct znodes *z = v->own;
    struct znode_query query = {.kind = ZNODE_QUERY_DATA, .path = own_path(v)};
    struct found found;
    bool is_null;
    do {
        (void)ask(v, query, z->other_answer, &found);
        is_null = read_u8(&found.page) != 0;
        const size_t piece_size = read_left(&found.page);
        wire_append(&v->direct, read_raw(&found.page, piece_size), piece_size);
        query.offset += (uint32_t)piece_size;
    } while (query.offset < size);
    return is_null;
}

static void put_signed_fact(struct wire_buffer *b, const char *name, int32_t number)
{
    begin_fact(b, name);
    wire_printf(b, "%" PRId32, number);
    end_fact(b);
}

static void put_change(struct wire_buffer *b, const char *name, int64_t zxid, int64_t wall_ms)
{
    begin_fact(b, name);
    wire_printf(b, "<code>0x%" PRIx64 "</code>", (uint64_t)zxid);
    if (wall_ms > 0) {
        HTML(b, " <small>at ");
        html_date(b, (uint64_t)wall_ms);
        HTML(b, " UTC</small>");
    }
    end_fact(b);
}

static void put_details(const struct view *v, struct wire_buffer *b, const struct found *znode,
                        bool is_null)
{
    const struct zk_stat *stat = &znode->stat;
    HTML(b, "<section>\n<h2>Details</h2>\n<dl class=\"counts\">\n");
    begin_fact(b, "Kind");
    wire_printf(b, "%s ", kinds[znode->kind]);
    if (znode->kind == ZNODE_TTL) {
        html_duration(b, znode->ttl_ms);
    }
    end_fact(b);
    if (stat->owner != 0) {
        begin_fact(b, "Owner");
        put_past_session(v, b, stat->owner);
        end_fact(b);
    }
    put_count_fact(b, is_null ? "Bytes (the data is null)" : "Bytes", stat->size);
    put_count_fact(b, "Children", stat->children);
    put_change(b, "Created (czxid)", stat->czxid, stat->ctime_ms);
    put_change(b, "Modified (mzxid)", stat->mzxid, stat->mtime_ms);
    put_change(b, "Children changed (pzxid)", stat->pzxid, /* wall_ms= */ 0);
    put_signed_fact(b, "Version", stat->version);
    put_signed_fact(b, "Version of the children", stat->cversion);
    put_signed_fact(b, "Version of the ACL", stat->aversion);
    HTML(b, "</dl>\n</section>\n");
}

static void put_acl(struct wire_buffer *b, struct bytes acl)
{
    static const char *const rights[] = {"read", "write", "create", "delete", "admin"};
    struct reader r = reader_over(acl);
    HTML(b, "<section>\n<h2>ACL</h2>\n");
    begin_table(b, "quotas", "Id|Scheme|Rights|");
    for (uint32_t count = zk_read_count(&r); count > 0; count--) {
        const uint32_t granted = read_u32(&r) & ZK_MAY_ALL;
        const struct zk_id subject = zk_read_id(&r);
        const char *separator = "";
        HTML(b, "<tr><th scope=\"row\">");
        html_name(b, subject.id);
        HTML(b, "</th><td>");
        html_text(b, subject.scheme);
        wire_printf(b, "</td><td>%s", granted == 0 ? "none" : "");
        for (unsigned bit = 0; granted >> bit != 0; bit++) {
            if ((granted >> bit & 1) != 0) {
                wire_printf(b, "%s%s", separator, rights[bit]);
                separator = ", ";
            }
        }
        HTML(b, "</td></tr>\n");
    }
    end_table(b);
    HTML(b, "</section>\n");
}

static void put_commands(const struct view *v, struct wire_buffer *b, const struct zk_stat *stat)
{
    begin_commands(b);
    put_node_command(b, "List all its children", "znode ls", own_path(v), "");
    put_node_command(b, "Print its data", "znode get", own_path(v), "");
    put_node_command(b, "Print its stat and ACL", "znode stat", own_path(v), "");
    if (stat->owner != 0) {
        put_end_command(v, b, "If its owner hangs", stat->owner);
    }
    end_commands(b);
}

/* --------------------------------------------------------------------- view */

static void begin(struct view *v)
{
    struct znodes *z = v->own;
    z->show = view_read_show(v, content_forms);
    z->path[0] = '/';
    z->path_size = 1 + min_of(v->name.size, ZNODE_PATH_MAX - 1);
    memcpy(z->path + 1, v->name.data, z->path_size - 1);
    v->result.znode = own_path(v);
}

static void print(struct view *v, struct wire_buffer *b)
{
    struct znodes *z = v->own;
    uint8_t room[VIEW_SEARCH_MAX + 1];
    struct found znode;
    uint64_t offset = 0;
    /* `after` is a child, or with `show` an offset in the data. */
    const struct znode_query query = {.kind = z->show == 0 ? ZNODE_QUERY_LIST : ZNODE_QUERY_STAT,
                                      .path = own_path(v),
                                      .after = list_after(v, room)};
    if (!v->source->is_operator) {
        view_refuse(v, 403, "Only operators may see znodes",
                    "This page ignores the ACLs of znodes. Sign in as a principal on the list of "
                    "operators, or use a ZooKeeper client.");
        return;
    }
    if (!ask(v, query, z->answer, &znode)) {
        view_refuse(v, 404, "There is no such znode",
                    v->frame->has_znodes
                        ? "Check the path. An ephemeral znode ends with its session."
                        : "This cell has no znodes, because no ZooKeeper client has used it.");
        return;
    }
    const bool is_null = collect_data(v, znode.stat.size);
    b->failed |= v->direct.failed;
    v->result.is_download = z->show == CONTENT_DOWNLOAD;
    if (v->result.is_download || (z->show != 0 && !view_read_number(v, v->url.after, &offset))) {
        return;
    }
    put_heading(v, b);
    if (z->show == 0 && znode.stat.children > 0) {
        put_children(v, b, znode.page);
    }
    if (z->show != 0 || znode.stat.size > 0) {
        content_put_section(v, b, bytes_of(v->direct.data, v->direct.size), z->show, offset);
    }
    put_details(v, b, &znode, is_null);
    put_acl(b, znode.acl);
    put_commands(v, b, &znode.stat);
}

const struct view_type znodes_view = {.prefix = "/znodes/",
                                      .title = "Znodes",
                                      .tab = FRAME_ZNODES,
                                      .method = OP_ZNODE_QUERY,
                                      .own_size = sizeof(struct znodes),
                                      .begin = begin,
                                      .print = print};
