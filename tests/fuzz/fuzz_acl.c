/* SPDX-License-Identifier: Apache-2.0
 *
 * Access lists with any content.  The cell has two parsers, one of them for long lists, and
 * lockctl has its own.  The cell grants a right exactly to the principals that lockctl shows.
 *
 * Input: the lists a, b and c, each ended by a 0.  The last one is all the rest, with any bytes.
 */
#include "tests/fuzz/lockctl.h"

#include "lease/lease.h"
#include "tools/lockctl/client/acl_list.h"

static struct lease_state *state;

/* The linker sends calls of the client library's functions to these. */
__typeof__(lockd_get) __wrap_lockd_get;
__typeof__(lockd_answer_free) __wrap_lockd_answer_free;

enum lockd_rc __wrap_lockd_get(struct lockd_client *client, const char *name,
                               const struct lockd_read_options *options, int timeout_ms,
                               struct lockd_answer **ret_answer)
{
    static struct lockd_answer answer;
    struct lease_stat stat;
    struct bytes content;
    (void)client;
    (void)options;
    (void)timeout_ms;
    if (lease_get(state, word(name), &stat, &content) != LEASE_OK) {
        return LOCKD_E_NO_NODE;
    }
    answer = (struct lockd_answer){.content = content.data, .content_size = content.size};
    *ret_answer = &answer;
    return LOCKD_OK;
}

void __wrap_lockd_answer_free(struct lockd_answer *answer)
{
    (void)answer;
}

static void create(const char *path, enum lease_kind kind, struct bytes content)
{
    const struct lease_at at = {.slot = lease_position(state).slot + 1, .position = 1};
    const struct lease_command command = {.type = LEASE_CMD_CREATE,
                                          .principal = word(LEASE_ROOT),
                                          .path = word(path),
                                          .kind = kind,
                                          .content = content,
                                          .if_generation = LEASE_ANY,
                                          .if_instance = LEASE_ANY};
    struct lease_result result;
    lease_apply(state, &at, &command, &result);
    lease_slot_done(state, at.slot, 1);
    assert(result.rc == LEASE_OK);
}

static bool is_shown(const struct acl_lists *lists, struct bytes principal)
{
    bool shown = false;
    for (const struct acl_list *list = lists->list; list < lists->list + lists->count; list++) {
        for (const struct acl_entry *e = list->entries; e < list->entries + list->count; e++) {
            shown |= !e->includes &&
                     (strcmp(e->text, "*") == 0 || bytes_equal(word(e->text), principal));
        }
    }
    return shown;
}

/* Tries each word of the input as a principal. */
static void compare(const struct acl_lists *lists, struct bytes input)
{
    for (size_t from = 0, at = 0; at <= input.size; at++) {
        if (at < input.size && input.data[at] > ' ' && input.data[at] <= '~' &&
            input.data[at] != '#') {
            continue;
        }
        const struct bytes principal = bytes_of(input.data + from, at - from);
        if (lease_principal_valid(principal)) {
            assert(lease_acl_lists(state, word("a"), principal) == is_shown(lists, principal));
        }
        from = at + 1;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct lockctl ctl = lockctl_begin();
    struct reader r = reader_over(bytes_of(data, size));
    size_t used = 0;
    char *a = pick_string(&r), *b = pick_string(&r);
    state = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    create("acl", LEASE_DIRECTORY, word(""));
    create("acl/a", LEASE_FILE, word(a));
    create("acl/b", LEASE_FILE, word(b));
    create("acl/c", LEASE_FILE, pick_rest(&r));

    struct acl_lists lists;
    struct lockd_answer *answer;
    const enum lockd_rc rc = acl_lists_read(&ctl, "acl", "a", /* follow= */ true, &lists, &answer);
    assert(rc == LOCKD_OK);
    compare(&lists, bytes_of(data, size));
    acl_lists_free(&lists);
    lease_free(state);
    free(a);
    free(b);
    assert(used == 0);
    return 0;
}
