/* SPDX-License-Identifier: Apache-2.0
 *
 * view.c -- the table of views, their arguments, and the document around them; see view.h.
 */
#include "lockd/http/views/internal.h"

#include "lease/group/group.h"
#include "paxos/base/min_max.h"

#include <stdlib.h>
#include <string.h>

enum { OLD_STATE_MS = 5000 }; /* Several elections. */

static const struct view_type *const types[] = {
    &files_view,     &history_view,  &locks_view,   &lock_view,
    &deadlocks_view, &sessions_view, &session_view, &group_view,
    &znodes_view,
};

/* ---------------------------------------------------------------- arguments */

/* One slash at the end of the path makes no difference. */
static const struct view_type *find_type(const char *path, struct bytes *ret_name)
{
    size_t size = strlen(path);
    size -= size > 0 && path[size - 1] == '/';
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        const char *prefix = types[i]->prefix;
        const size_t whole = strlen(prefix), word = whole - (prefix[whole - 1] == '/');
        if (size == word && memcmp(path, prefix, word) == 0) {
            *ret_name = bytes_of("", 0);
            return types[i];
        }
        if (word < whole && size >= whole && memcmp(path, prefix, whole) == 0) {
            *ret_name = bytes_of(path + whole, size - whole);
            return types[i];
        }
    }
    return NULL;
}

bool view_exists(const char *path)
{
    struct bytes name;
    return find_type(path, &name) != NULL;
}

void view_refuse(struct view *v, unsigned status, const char *heading, const char *refusal)
{
    if (v->refusal == NULL) {
        v->result.status = status;
        v->heading = heading;
        v->refusal = refusal;
    }
}

void view_refuse_argument(struct view *v)
{
    view_refuse(v, 400, "This address isn't valid",
                "An argument after the <code>?</code> has a value that this page doesn't take. "
                "Remove the arguments, and follow the links from there.");
}

bool view_read_number(struct view *v, const char *text, uint64_t *ret_number)
{
    *ret_number = 0;
    if (text[0] != '\0' && !group_parse_number(bytes_of(text, strlen(text)), 10, ret_number)) {
        view_refuse_argument(v);
    }
    return v->refusal == NULL;
}

unsigned view_read_show(struct view *v, const char *const *words)
{
    for (unsigned i = 0; words[i] != NULL; i++) {
        if (strcmp(words[i], v->url.show) == 0) {
            return i;
        }
    }
    view_refuse_argument(v);
    return 0;
}

static void fold_case(struct bytes text, char *ret_folded)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        ret_folded[i] = (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
    }
}

static void read_search(struct view *v)
{
    const char *text = v->url.q + strspn(v->url.q, " \t\r\n");
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t\r\n", text[size - 1]) != NULL) {
        size--;
    }
    if (size > VIEW_SEARCH_MAX) {
        view_refuse(v, 400, "The search is too long",
                    "No name or label is that long. Search for at most 1,100 bytes.");
        size = 0;
    }
    v->typed = bytes_of(text, size);
    const struct bytes path = frame_path_of(v->typed);
    fold_case(path, v->search);
}

struct bytes view_list_after(const struct view *v, uint8_t room[LEASE_COMPONENT_MAX])
{
    const size_t size = min_of(v->typed.size, LEASE_COMPONENT_MAX);
    if (v->url.after[0] != '\0' || size == 0) {
        return bytes_of(v->url.after, strnlen(v->url.after, LEASE_COMPONENT_MAX));
    }
    /* No name has the byte 0xff, so none sorts between this text and the one searched for. */
    memcpy(room, v->typed.chars, size);
    room[size - 1]--;
    if (size < LEASE_COMPONENT_MAX) {
        room[size] = 0xff;
    }
    return bytes_of(room, min_of(size + 1, LEASE_COMPONENT_MAX));
}

bool view_matches(const struct view *v, struct bytes text)
{
    char folded[LEASE_PATH_MAX + 1];
    if (v->search[0] == '\0') {
        return true;
    }
    assert(text.size < sizeof folded);
    fold_case(text, folded);
    folded[text.size] = '\0';
    return strstr(folded, v->search) != NULL;
}

bool view_matches_session(const struct view *v, uint64_t session, struct bytes label,
                          struct bytes principal)
{
    enum { ID_DIGITS_MIN = 6 }; /* Shorter words would match ids by chance. */
    char id[HEX_U64_DIGITS];
    if (view_matches(v, label) || view_matches(v, principal)) {
        return true;
    }
    const size_t size = strlen(v->search);
    if (size < ID_DIGITS_MIN || size > sizeof id) {
        return false;
    }
    hex_encode_u64(session, id);
    return memcmp(id, v->search, size) == 0;
}

/* ------------------------------------------------------------------- rights */

bool view_may_read(const struct view *v, struct bytes path)
{
    const struct lease_reader *reader = &v->source->reader;
    return reader->is_listed(reader->context, lease_acl_at(v->source->state, path, LEASE_READ));
}

/* Checks before each step, because rights and placement change.  Returns whether this cell can show
 * the node.  As in the protocol, a denial doesn't reveal whether the node exists. */
static bool admit_node(struct view *v)
{
    if (lease_path_check(v->name) != LEASE_OK) {
        view_refuse(v, 400, "This name isn't valid",
                    "A name consists of up to 64 parts with single slashes between them. Each part "
                    "is up to 255 bytes of UTF-8 without control characters, and isn't "
                    "<code>.</code> or <code>..</code>. The whole name has up to 1,024 bytes.");
        return false;
    }
    v->result.has_path = true;
    v->result.path = v->name;
    const struct lease_placement placement = lease_group_placement(v->source->state, v->name);
    if (placement.rc == LEASE_MOVED) {
        v->needs = (struct view_needs){.cells = true, .cell = placement.cell};
        v->result.status = 404;
        return false;
    }
    if (placement.rc != LEASE_OK && placement.pause == LEASE_PAUSE_RESTORED) {
        view_refuse(v, 503, "This cell serves no names",
                    "It was restored, and its group hasn't added it again. The overview says what "
                    "to do.");
    } else if (!view_may_read(v, v->name)) {
        view_refuse(v, 403, "You may not read this name",
                    "Its access list doesn't name your principal. An administrator can change that "
                    "with <code>lockctl acl grant --read-only DIRECTORY PRINCIPAL</code>.");
    }
    return v->refusal == NULL;
}

/* --------------------------------------------------------------------- life */

static const char *or_empty(const char *argument)
{
    return argument != NULL ? argument : "";
}

struct view *view_new(const struct view_url *url)
{
    struct bytes name;
    const struct view_type *type = find_type(url->path, &name);
    assert(type != NULL);
    struct view *v = calloc(1, sizeof *v);
    void *own = calloc(1, type->own_size);
    if (v == NULL || own == NULL) {
        free(v);
        free(own);
        return NULL;
    }
    v->type = type;
    v->name = name;
    v->own = own;
    v->url = (struct view_url){url->path, or_empty(url->q), or_empty(url->show),
                               or_empty(url->after), or_empty(url->revision)};
    v->result = (struct view_result){.status = 200, .method = type->method};
    read_search(v);
    return v;
}

void view_free(struct view *v)
{
    if (v == NULL) {
        return;
    }
    if (v->type->end != NULL) {
        v->type->end(v);
    }
    wire_buffer_free(&v->rows);
    wire_buffer_free(&v->direct);
    free(v->own);
    free(v);
}

bool view_is_large(const struct view *v)
{
    return v->type->is_large;
}

/* Returns whether the type's functions may run. */
static bool enter(struct view *v, const struct view_source *source)
{
    v->source = source;
    v->frame = &source->frame;
    return v->result.status == 200 && (!v->type->names_node || admit_node(v));
}

bool view_search(struct view *v, const struct view_source *source)
{
    if (!enter(v, source)) {
        return false;
    }
    if (!v->begun && v->type->begin != NULL) {
        v->type->begin(v);
    }
    v->begun = true;
    return v->refusal == NULL && v->type->search != NULL && v->type->search(v);
}

bool view_cut_short(struct view *v)
{
    v->is_cut = !v->type->is_large;
    v->more |= v->is_cut;
    return v->is_cut;
}

struct view_needs view_needs(const struct view *v)
{
    return v->refusal == NULL ? v->needs : (struct view_needs){.master = false};
}

/* ----------------------------------------------------------------- document */

static void begin_document(struct wire_buffer *b, const struct frame *frame, enum frame_tab tab)
{
    HTML(b, "lockd</title>\n<link rel=\"icon\" href=\"data:,\" />\n");
    frame_begin_body(b, frame, tab);
    HTML(b, "<main id=\"content\">\n");
}

static void put_refusal(struct wire_buffer *b, const char *heading, const char *text)
{
    wire_printf(b, "<section>\n<h2>%s</h2>\n<p>%s</p>\n</section>\n", heading, text);
}

void view_print_refusal(struct wire_buffer *out, const struct frame *frame, const char *heading,
                        const char *text)
{
    frame_begin_head(out);
    wire_printf(out, "<title>%s \xe2\x80\x93 ", heading);
    begin_document(out, frame, FRAME_TABS);
    wire_printf(out, "<h1>%s</h1>\n<section>\n<p>%s</p>\n</section>\n</main>\n</body>\n</html>\n",
                heading, text);
}

static void put_title(const struct view *v, struct wire_buffer *b)
{
    HTML(b, "<title>");
    if (v->name.size > 0 && v->name.size <= LEASE_PATH_MAX) {
        html_text(b, v->name);
        HTML(b, " \xe2\x80\x93 ");
    }
    wire_printf(b, "%s \xe2\x80\x93 ", v->type->title);
    html_text(b, v->source->own->cell);
    HTML(b, " \xe2\x80\x93 ");
}

static void put_warning(const struct view *v, struct wire_buffer *b)
{
    const struct wire_status *own = v->source->own;
    if (own->serving || (own->master != 0 && own->has_age && own->age_ms < OLD_STATE_MS)) {
        return;
    }
    HTML(b, "<p class=\"alert\">This page may be out of date, because this replica isn't in step "
            "with a master. See the ");
    frame_begin_link(b, v->frame, "", wire_word(""));
    HTML(b, "overview</a>.</p>\n");
}

static void put_footer(const struct view *v, struct wire_buffer *b)
{
    const struct wire_status *own = v->source->own;
    HTML(b, "</main>\n<footer>\n<p>Cell ");
    html_name(b, own->cell);
    wire_printf(b, ", replica %" PRIu64 ", revision %" PRIu64 ", ", own->replica, own->revision);
    html_clock(b, v->source->now_ms);
    HTML(b, "</p>\n</footer>\n</body>\n</html>\n");
}

static void put_main(struct view *v, struct wire_buffer *b)
{
    const size_t begin = b->size;
    if (enter(v, v->source)) {
        v->type->print(v, b);
    } else if (v->refusal == NULL) {
        group_put_elsewhere(v, b);
    }
    if (v->refusal == NULL) {
        return;
    }
    b->size = begin;
    if (v->result.has_path) {
        put_node_heading(v, b);
    } else {
        wire_printf(b, "<h1>%s</h1>\n", v->type->title);
    }
    put_refusal(b, v->heading, v->refusal);
    if (v->result.status == 403 && v->type->print_denied != NULL) {
        v->type->print_denied(v, b);
    }
}

struct view_result view_print(struct view *v, const struct view_source *source,
                              struct wire_buffer *out)
{
    v->source = source;
    v->frame = &source->frame;
    frame_begin_head(out);
    put_title(v, out);
    begin_document(out, v->frame, v->type->tab);
    put_warning(v, out);
    put_main(v, out);
    put_footer(v, out);
    if (v->result.is_download || v->result.status == 303) {
        wire_buffer_free(out);
        *out = v->direct;
        v->direct = (struct wire_buffer){.data = NULL};
    }
    return v->result;
}
