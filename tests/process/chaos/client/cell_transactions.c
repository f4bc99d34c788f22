/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_transactions.c -- a thread that changes several files at once.
 *
 * It moves values between accounts and reads all of them at one moment.  While it holds a lock,
 * it writes a file that depends on the lock, and after the release it tries that once more.  It
 * also holds one of two places of a lock.
 */
#include "tests/process/chaos/client/cell.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ACCOUNTS = 4, PLACES = 2 };

static const char *const accounts[ACCOUNTS] = {"/ls/local/a0", "/ls/local/a1", "/ls/local/a2",
                                               "/ls/local/a3"};

static const char *outcome_of(enum lockd_rc rc, const struct lockd_answer *answer)
{
    return rc == LOCKD_OK          ? answer->succeeded ? "ok" : "mismatch"
           : rc == LOCKD_E_UNKNOWN ? "unknown"
                                   : "failed";
}

/* Adds `"key":{"name":value,...}` for the first `count` of these accounts. */
static int add_object(char *members, int size, const char *key, const int *chosen,
                      const struct file *files, int count)
{
    size += snprintf(members + size, (size_t)(MEMBERS_SIZE - size), "%s\"%s\":{",
                     size > 0 ? "," : "", key);
    for (int i = 0; i < count; i++) {
        char value[VALUE_SIZE + 2];
        size += snprintf(members + size, (size_t)(MEMBERS_SIZE - size), "%s\"%s\":%s",
                         i > 0 ? "," : "", accounts[chosen[i]], quoted(value, &files[i]));
    }
    return size + snprintf(members + size, (size_t)(MEMBERS_SIZE - size), "}");
}

/* Reads all accounts at one moment. */
static bool read_accounts(struct worker *w, bool in_session, struct file ret_files[ACCOUNTS])
{
    static const int all[ACCOUNTS] = {0, 1, 2, 3};
    struct lockd_op gets[ACCOUNTS];
    for (int i = 0; i < ACCOUNTS; i++) {
        gets[i] =
            (struct lockd_op){.size = sizeof gets[i], .type = LOCKD_GET, .name = accounts[i]};
    }
    const struct lockd_txn txn = {.size = sizeof txn, .then = gets, .then_count = ACCOUNTS};
    struct lockd_answer *answer = NULL;
    const uint64_t start = now();
    const enum lockd_rc rc =
        lockd_commit(w->client, in_session ? w->session : NULL, &txn, CALL_MS, &answer);
    const uint64_t end = now();
    check_usage(rc, "read accounts");
    for (int i = 0; i < ACCOUNTS && rc == LOCKD_OK; i++) {
        const struct lockd_answer *result = answer->results[i];
        ret_files[i] = (struct file){.there = result->rc == LOCKD_OK};
        if (ret_files[i].there) {
            ret_files[i].generation = result->stat.generation;
            snprintf(ret_files[i].value, VALUE_SIZE, "%s", (const char *)result->content);
        }
    }
    if (rc == LOCKD_OK) {
        char members[MEMBERS_SIZE];
        add_object(members, 0, "read", all, ret_files, ACCOUNTS);
        record_line("{\"op\":\"txn\",%s,\"start\":%" PRIu64 ",\"end\":%" PRIu64 "}\n", members,
                    start, end);
    }
    lockd_answer_free(answer);
    return rc == LOCKD_OK;
}

/* Writes two accounts if neither has changed since it was read. */
static void change_accounts(struct worker *w, bool in_session, const struct file *files)
{
    const int first = draw(w, ACCOUNTS);
    const int chosen[2] = {first, (first + 1 + draw(w, ACCOUNTS - 1)) % ACCOUNTS};
    const bool by_content = draw(w, 2) == 0;
    struct file found[2], next[2];
    struct lockd_condition conditions[2];
    struct lockd_op puts[2];
    for (int i = 0; i < 2; i++) {
        found[i] = files[chosen[i]];
        new_value(w, &next[i]);
        conditions[i] = (struct lockd_condition){
            .size = sizeof conditions[i],
            .name = accounts[chosen[i]],
            .test = by_content && found[i].there ? LOCKD_IF_CONTENT : LOCKD_IF_GENERATION,
        };
        if (conditions[i].test == LOCKD_IF_CONTENT) {
            conditions[i].content = found[i].value;
            conditions[i].content_size = strlen(found[i].value);
        } else {
            conditions[i].number = found[i].generation;
        }
        puts[i] = (struct lockd_op){.size = sizeof puts[i],
                                    .type = LOCKD_PUT,
                                    .name = accounts[chosen[i]],
                                    .content = next[i].value,
                                    .content_size = strlen(next[i].value)};
    }
    const struct lockd_txn txn = {.size = sizeof txn,
                                  .conditions = conditions,
                                  .conditions_count = 2,
                                  .then = puts,
                                  .then_count = 2};
    char members[MEMBERS_SIZE];
    int size = snprintf(members, sizeof members, "\"op\":\"txn\"");
    size = add_object(members, size, "expect", chosen, found, 2);
    add_object(members, size, "write", chosen, next, 2);
    struct lockd_answer *answer = NULL;
    const uint64_t start = record_start(w, members);
    const enum lockd_rc rc =
        lockd_commit(w->client, in_session ? w->session : NULL, &txn, CALL_MS, &answer);
    check_usage(rc, "change accounts");
    record_outcome(w, start, members, outcome_of(rc, answer));
    lockd_answer_free(answer);
}

/* Writes a file that depends on the lock: by its handle, or by a sequencer, which any client
 * could have sent. */
static void write_guarded(struct worker *w, const struct lockd_lock *lock,
                          const char *sequencer, uint64_t token)
{
    struct file next;
    char members[MEMBERS_SIZE];
    new_value(w, &next);
    const struct lockd_op put = {.size = sizeof put,
                                 .type = LOCKD_PUT,
                                 .name = "/ls/local/guarded",
                                 .content = next.value,
                                 .content_size = strlen(next.value),
                                 .if_lock = lock,
                                 .if_held = lock == NULL ? sequencer : NULL};
    snprintf(members, sizeof members,
             "\"op\":\"write\",\"name\":\"%s\",\"value\":\"%s\",\"lock\":\"/ls/local/guard\","
             "\"token\":%" PRIu64,
             put.name, next.value, token);
    const uint64_t start = record_start(w, members);
    const enum lockd_rc rc = lockd_write(w->client, NULL, &put, CALL_MS, NULL);
    check_usage(rc, put.name);
    record_outcome(w, start, members,
                   rc == LOCKD_OK          ? "ok"
                   : rc == LOCKD_E_UNKNOWN ? "unknown"
                                           : "failed");
}

/* Holds a lock alone, or a place of one. */
static void hold(struct worker *w, const char *name, uint64_t places)
{
    struct lockd_lock *lock = NULL;
    const struct lockd_lock_options options = {
        .size = sizeof options, .create = true, .places = places};
    char members[MEMBERS_SIZE], sequencer[VALUE_SIZE];
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_acquire(w->session, name, &options, 20000, &lock);
    const uint64_t granted = now();
    check_usage(rc, name);
    const uint64_t token = lock == NULL ? 0 : lockd_lock_token(lock);
    if (rc != LOCKD_OK || token == 0) {
        lockd_lock_free(lock);
        return;
    }
    snprintf(members, sizeof members,
             "\"name\":\"%s\",\"token\":%" PRIu64 ",\"places\":%" PRIu64, name, token, places);
    record_lock("acquire", members, start, granted);
    snprintf(sequencer, sizeof sequencer, "%s", lockd_lock_sequencer(lock));
    if (places == 0) {
        write_guarded(w, draw(w, 2) == 0 ? lock : NULL, sequencer, token);
    } else {
        rest(w, 20);
    }
    const uint64_t end = now();
    if (lockd_lock_valid_for_ms(lock) > 0 && lockd_lock_token(lock) == token) {
        record_lock("hold", members, granted, end);
    }
    const bool released = lockd_release(lock, CALL_MS) == LOCKD_OK;
    if (released) {
        record_lock("release", members, end, now());
    }
    lockd_lock_free(lock);
    if (places == 0 && sequencer[0] != '\0') {
        write_guarded(w, NULL, sequencer, token);
    }
}

void use_transactions(struct worker *w)
{
    struct file files[ACCOUNTS];
    const bool in_session =
        has_session(w, 1000 + (uint32_t)draw(w, 5000), /* cache= */ false) && draw(w, 3) > 0;
    const int choice = draw(w, 8);
    if (choice == 0 && w->session != NULL) {
        hold(w, "/ls/local/guard", 0);
    } else if (choice == 1 && w->session != NULL) {
        hold(w, "/ls/local/places", PLACES);
    } else if (read_accounts(w, in_session, files) && draw(w, 3) > 0) {
        change_accounts(w, in_session, files);
    }
    rest(w, 2 * w->rest_ms);
}
