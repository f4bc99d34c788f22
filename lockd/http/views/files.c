/* SPDX-License-Identifier: Apache-2.0
 *
 * files.c -- /files/NAME: a file or directory, with its content or children, metadata, access lists
 * and quotas.
 */
#include "lockd/http/views/internal.h"

#include "lease/api/group_map.h"

#include <stdio.h>
#include <string.h>

/* ----------------------------------------------------------------- children */

static void put_child(const struct view *v, struct wire_buffer *b, const struct lease_child *child)
{
    const struct lease_stat *stat = &child->stat;
    const bool is_directory = stat->kind == LEASE_DIRECTORY;
    HTML(b, "<tr><th scope=\"row\"><a class=\"name\" href=\"");
    frame_put_url(b, v->frame, "files/", v->name);
    wire_append(b, "/", v->name.size > 0);
    html_url_text(b, child->name);
    HTML(b, "\"><bdi>");
    html_name_text(b, child->name);
    wire_printf(b, "</bdi>%s</a>%s%s</th><td>", is_directory ? "/" : "",
                stat->lock_token != 0 ? " <span class=\"tag\">locked</span>" : "",
                stat->ephemeral ? " <span class=\"tag\">ephemeral</span>" : "");
    if (child->denied) {
        HTML(b, "no access</td><td></td></tr>\n");
        return;
    }
    if (is_directory) {
        html_count(b, stat->children);
        wire_printf(b, " name%s", stat->children == 1 ? "" : "s");
    } else {
        html_bytes(b, stat->size);
    }
    HTML(b, "</td><td>");
    put_age(v, b, stat->modified_wall_ms);
    HTML(b, " ago</td></tr>\n");
}

static bool has_prefix(const struct view *v, struct bytes name)
{
    return name.size >= v->typed.size && memcmp(name.data, v->typed.chars, v->typed.size) == 0;
}

static void put_children(const struct view *v, struct wire_buffer *b, uint64_t total)
{
    struct lease_child children[VIEW_ROWS + 1];
    uint8_t room[LEASE_COMPONENT_MAX];
    uint32_t listed = 0, count = 0;
    bool more = false;
    const char *principal = v->frame->principal;
    (void)lease_list(v->source->state, v->name, view_list_after(v, room), VIEW_ROWS + 1,
                     bytes_of(principal, strlen(principal)), children, &listed, &more);
    while (count < listed && has_prefix(v, children[count].name)) {
        count++;
    }
    HTML(b, "<section>\n");
    if (total > 0) {
        put_search_form(v, b, "Start of a name, or path");
    }
    if (count == 0) {
        wire_printf(b, "<p>%s</p>\n", total == 0 ? "This directory is empty." : "No name matches.");
    } else {
        begin_table(b, "files", "Name|Size|Modified|");
        for (uint32_t i = 0; i < count && i < VIEW_ROWS; i++) {
            put_child(v, b, &children[i]);
        }
        end_table(b);
    }
    const struct bytes last =
        count > VIEW_ROWS ? children[VIEW_ROWS - 1].name : v->name;
    put_pager(v, b, count > VIEW_ROWS ? &last : NULL);
    if (v->name.size == 0) {
        put_only_this_cell(v, b, "names");
    }
    HTML(b, "</section>\n");
}

/* Goes to the path that was entered.  With a slash in front, it begins at the root. */
static void redirect(struct view *v)
{
    struct bytes path = frame_path_of(v->typed);
    const bool from_here = v->typed.chars[0] != '/' && v->name.size > 0;
    while (path.size > 0 && path.chars[0] == '/') {
        path = bytes_of(path.chars + 1, path.size - 1);
    }
    frame_put_url(&v->direct, v->frame, "files/", from_here ? v->name : wire_word(""));
    wire_append(&v->direct, "/", from_here);
    html_url_text(&v->direct, path);
    wire_append(&v->direct, "", 1);
    v->result.status = 303;
}

/* ----------------------------------------------------------------- metadata */

static void put_details(struct wire_buffer *b, const struct lease_stat *stat,
                        const struct lease_origin *origin)
{
    HTML(b, "<section>\n<h2>Details</h2>\n<dl class=\"counts\">\n");
    begin_fact(b, "Kind");
    wire_printf(b, "%s%s", stat->ephemeral ? "ephemeral " : "",
                stat->kind == LEASE_FILE ? "file" : "directory");
    end_fact(b);
    if (stat->kind == LEASE_FILE) {
        put_count_fact(b, "Bytes", stat->size);
    } else {
        put_count_fact(b, "Names in it", stat->children);
    }
    if (stat->modified_wall_ms != 0) {
        begin_fact(b, "Modified (UTC)");
        html_date(b, stat->modified_wall_ms);
        end_fact(b);
    }
    if (origin->owner.size > 0) {
        begin_fact(b, "Created by");
        html_name(b, origin->owner);
        end_fact(b);
    }
    if (origin->ttl_ms > 0) {
        begin_fact(b, "Time to live");
        html_duration(b, origin->ttl_ms);
        HTML(b, " <small>(at most ");
        html_duration(b, origin->ttl_left_ms);
        HTML(b, " left)</small>");
        end_fact(b);
    }
    put_number_fact(b, "Revision", stat->revision);
    put_number_fact(b, "Generation", stat->content_generation);
    put_number_fact(b, "Instance", stat->instance);
    if (stat->lock_token != 0) {
        put_number_fact(b, "Locked with the token", stat->lock_token);
    }
    HTML(b, "</dl>\n</section>\n");
}

static void put_access_lists(const struct view *v, struct wire_buffer *b)
{
    static const char *const rights[LEASE_RIGHTS] = {[LEASE_READ] = "Read",
                                                     [LEASE_WRITE] = "Write and lock",
                                                     [LEASE_CHANGE] = "Change the lists"};
    struct bytes names[LEASE_RIGHTS];
    (void)lease_acl(v->source->state, v->name, names);
    HTML(b, "<section>\n<h2>Access lists</h2>\n<dl class=\"counts\">\n");
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        begin_fact(b, rights[right]);
        if (names[right].size == 0) {
            HTML(b, "anyone");
        } else {
            frame_put_node(b, v->frame, "files/acl/", names[right]);
        }
        end_fact(b);
    }
    HTML(b, "</dl>\n</section>\n");
}

static void put_used(struct wire_buffer *b, uint64_t used, uint64_t most,
                     void (*print)(struct wire_buffer *b, uint64_t amount))
{
    HTML(b, "<td>");
    print(b, used);
    if (most != LEASE_QUOTA_NONE) {
        HTML(b, " of ");
        print(b, most);
        wire_printf(
            b, "<meter aria-hidden=\"true\" value=\"%" PRIu64 "\" max=\"%" PRIu64 "\"></meter>",
            used, most);
    }
    HTML(b, "</td>");
}

static void put_quota(const struct view *v, struct wire_buffer *b, const struct lease_quota *quota,
                      bool *begun)
{
    if (!*begun) {
        HTML(b, "<section>\n<h2>Quotas</h2>\n");
        begin_table(b, "quotas", "Of|Files and directories|Content|");
    }
    *begun = true;
    HTML(b, "<tr><th scope=\"row\">");
    if (quota->principal.size > 0) {
        HTML(b, "principal ");
        html_name(b, quota->principal);
    } else {
        frame_put_node(b, v->frame, "files/", bytes_of(quota->path, quota->path_size));
    }
    HTML(b, "</th>");
    put_used(b, quota->used_nodes, quota->nodes, html_count);
    put_used(b, quota->used_bytes, quota->bytes, html_bytes);
    HTML(b, "</tr>\n");
}

/* Shows the quotas of the node, of its owner, and of each directory above it that the visitor may
 * read. */
static void put_quotas(const struct view *v, struct wire_buffer *b)
{
    struct lease_more more;
    bool begun = false;
    for (struct bytes path = v->name;; path = lease_directory_of(path)) {
        if (view_may_read(v, path) && lease_get_more(v->source->state, path, &more) == LEASE_OK) {
            if (more.has_quota) {
                put_quota(v, b, &more.quota, &begun);
            }
            if (more.has_owner_quota && path.size == v->name.size) {
                put_quota(v, b, &more.owner_quota, &begun);
            }
        }
        if (path.size == 0) {
            break;
        }
    }
    if (begun) {
        end_table(b);
        HTML(b, "</section>\n");
    }
}

static void put_commands(const struct view *v, struct wire_buffer *b, const struct lease_stat *stat)
{
    begin_commands(b);
    if (stat->kind == LEASE_FILE) {
        char put[sizeof "put --if-generation 18446744073709551615"];
        snprintf(put, sizeof put, "put --if-generation %" PRIu64, stat->content_generation);
        put_node_command(b, "Replace the content, unless it has changed meanwhile", put, v->name,
                         " @FILE");
        put_node_command(b, "Follow its changes", "watch", v->name, "");
    } else {
        put_node_command(b, "Follow all changes below it", "watch -r", v->name, "");
    }
    if (stat->kind == LEASE_DIRECTORY && group_is_sharded(group_top(v->name))) {
        put_node_command(b, "Let a principal read everything in it", "acl grant --read-only",
                         v->name, " PRINCIPAL");
    }
    end_commands(b);
}

/* --------------------------------------------------------------------- view */

struct files {
    unsigned show;
};

static void begin(struct view *v)
{
    struct files *files = v->own;
    files->show = view_read_show(v, content_forms);
}

static void print(struct view *v, struct wire_buffer *b)
{
    const struct files *files = v->own;
    struct lease_stat stat;
    struct lease_origin origin;
    struct bytes content;
    uint64_t offset = 0;
    if (lease_get(v->source->state, v->name, &stat, &content) != LEASE_OK) {
        view_refuse(v, 404, "There is no such file or directory",
                    "If it was deleted lately, its history shows when, and by whom. Names in these "
                    "addresses don't begin with <code>/ls/CELL/</code>.");
        return;
    }
    if (files->show == CONTENT_DOWNLOAD) {
        wire_append(&v->direct, content.data, content.size);
        v->result.is_download = true;
        return;
    }
    if (memchr(v->typed.chars, '/', v->typed.size) != NULL) {
        redirect(v);
        return;
    }
    (void)lease_get_stat(v->source->state, v->name, &stat, &origin);
    put_node_heading(v, b);
    /* `after` is a child of a directory, or else an offset in the content. */
    const bool lists = stat.kind == LEASE_DIRECTORY && files->show == 0;
    if (lists) {
        v->result.method = OP_NODE_LIST;
        put_children(v, b, stat.children);
    }
    if ((!lists || content.size > 0) && (lists || view_read_number(v, v->url.after, &offset))) {
        content_put_section(v, b, content, files->show, offset);
    }
    put_details(b, &stat, &origin);
    put_access_lists(v, b);
    put_quotas(v, b);
    put_commands(v, b, &stat);
}

static void print_denied(struct view *v, struct wire_buffer *b)
{
    if (v->typed.size > 0) {
        redirect(v);
    } else {
        denied_put_readable(v, b);
    }
}

const struct view_type files_view = {.prefix = "/files/",
                                     .title = "Files",
                                     .tab = FRAME_FILES,
                                     .method = OP_NODE_GET,
                                     .names_node = true,
                                     .own_size = sizeof(struct files),
                                     .begin = begin,
                                     .print = print,
                                     .print_denied = print_denied};
