/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- lockctl txn, and the outcome of a transaction for all commands that execute one.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/write/txn_file.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_SIZE_MAX = 256 * 1024 };

static void print_content(const struct lockd_answer *result, const char *name)
{
    printf("%s generation %llu revision %llu: ", name,
           (unsigned long long)result->stat.generation,
           (unsigned long long)result->stat.revision);
    print_escaped(result->content, result->content_size);
    putchar('\n');
}

/* Whether the operation's result is printed as a row of a table. */
static bool is_row(const struct lockctl *ctl, const struct lockd_op *op)
{
    return ctl->output == OUTPUT_TABLE && (op->type == LOCKD_PUT || op->type == LOCKD_CREATE);
}

static void print_outcome(const struct lockctl *ctl, const struct lockd_op *op,
                          const struct lockd_answer *result)
{
    const char *name = result->name[0] != 0 ? result->name : op->name;
    if (op->type == LOCKD_GET && result->rc == LOCKD_E_NO_NODE) {
        printf("%s is missing\n", name);
    } else if (op->type == LOCKD_GET) {
        print_content(result, name);
    } else if (op->type == LOCKD_DELETE) {
        printf("%s deleted revision %llu\n", name, (unsigned long long)result->revision);
    } else if (op->type == LOCKD_SET_ACL) {
        printf("%s acl_generation %llu revision %llu\n", name,
               (unsigned long long)result->stat.acl_generation,
               (unsigned long long)result->stat.revision);
    } else if (is_row(ctl, op)) {
        print_row(&result->stat, name);
    } else {
        print_change(ctl, result, name);
    }
}

void print_results(const struct lockctl *ctl, const struct lockd_txn *txn,
                   const struct lockd_answer *answer)
{
    const struct lockd_op *operations = answer->succeeded ? txn->then : txn->otherwise;
    if (ctl->output == OUTPUT_JSON) {
        print_json_results(answer);
        return;
    }
    if (txn->conditions_count > 0) {
        printf("the conditions %s\n", answer->succeeded ? "held" : "did not hold");
    }
    for (size_t i = 0; i < answer->results_count; i++) {
        if (is_row(ctl, &operations[i]) && (i == 0 || !is_row(ctl, &operations[i - 1]))) {
            print_row_header();
        }
        print_outcome(ctl, &operations[i], answer->results[i]);
    }
}

/* The condition or operation that the cell has refused. */
struct txn_refusal {
    const struct lockd_op *op; /* NULL: a condition, or the transaction as a whole. */
    const char *name;          /* The node's name, as it was requested; NULL: none. */
    const char *lock;          /* The sequencer that guards it; NULL: none. */
};

static struct txn_refusal refusal_in(const struct lockd_txn *txn,
                                     const struct lockd_answer *answer)
{
    const size_t at = answer != NULL ? answer->refused_place : 0;
    const char *section = answer != NULL ? answer->refused_part : "";
    const struct lockd_op *op =
        strcmp(section, "then") == 0 && at < txn->then_count        ? &txn->then[at]
        : strcmp(section, "else") == 0 && at < txn->otherwise_count ? &txn->otherwise[at]
                                                                    : NULL;
    if (op != NULL) {
        return (struct txn_refusal){.op = op, .name = op->name, .lock = op->if_held};
    }
    struct txn_refusal refusal = {.op = NULL};
    if (strcmp(section, "if") == 0 && at < txn->conditions_count) {
        const struct lockd_condition *c = &txn->conditions[at];
        *(c->test == LOCKD_IF_HELD ? &refusal.lock : &refusal.name) = c->name;
    }
    return refusal;
}

/* Returns the reason in the cell's explanation, which begins with a position and a node, such
 * as "then[1], /ls/CELL/a: ".  Returns NULL if the explanation names a different node. */
static const char *reason_after(const char *detail, struct bytes name)
{
    const struct bytes below = below_cell(name);
    for (const char *at = detail; *at != 0; at++) {
        if (strncmp(at, below.chars, below.size) == 0 &&
            strncmp(at + below.size, ": ", 2) == 0) {
            return at + below.size + 2;
        }
    }
    return NULL;
}

/* Like reason_after(), for the node or the lock of a refusal.  Returns the entire text if it
 * has an unexpected form. */
static const char *reason_of(const struct txn_refusal *refusal, const char *detail)
{
    struct bytes lock;
    enum lease_mode mode;
    uint64_t token;
    const char *reason =
        refusal->name != NULL ? reason_after(detail, text_of(refusal->name)) : NULL;
    if (reason == NULL && refusal->lock != NULL &&
        wire_parse_sequencer(text_of(refusal->lock), &lock, &mode, &token)) {
        reason = reason_after(detail, lock);
    }
    return reason != NULL ? reason : detail;
}

/* Explains why the library has refused to send a transaction as too large. */
static enum exit_code report_size(const struct lockctl *ctl, const struct lockd_txn *txn)
{
    for (size_t i = 0; i < txn->then_count + txn->otherwise_count; i++) {
        const struct lockd_op *op =
            i < txn->then_count ? &txn->then[i] : &txn->otherwise[i - txn->then_count];
        if (op->content_size > FILE_SIZE_MAX) {
            print_error(ctl, op->name, "a file holds at most 256 KiB; split the content");
            return EXIT_USAGE;
        }
    }
    print_error(ctl, /* name= */ NULL,
                "together, the contents are too large: a request has at most 768 KiB as JSON, so "
                "about 384 KiB can be written at once; split the transaction");
    return EXIT_USAGE;
}

enum exit_code report_refused(const struct lockctl *ctl, const struct lockd_txn *txn,
                              enum lockd_rc rc, const struct lockd_answer *answer)
{
    const struct txn_refusal refusal = refusal_in(txn, answer);
    const struct lockd_op *op = refusal.op;
    const bool creates = op != NULL && (op->type == LOCKD_PUT || op->type == LOCKD_CREATE);
    if (rc == LOCKD_E_TOO_LARGE && answer == NULL) {
        return report_size(ctl, txn);
    }
    if (refusal.name == NULL) {
        return report_failure(ctl, /* name= */ NULL, rc, answer, creates);
    }
    struct lockd_answer shown = *answer;
    char *with_position = NULL;
    shown.detail = reason_of(&refusal, answer->detail);
    /* Only the user of `lockctl txn` has written these lists. */
    if (ctl->command == &txn_command && shown.detail != answer->detail &&
        asprintf(&with_position, "%s[%zu]: %s", answer->refused_part, answer->refused_place,
                 shown.detail) >= 0) {
        shown.detail = with_position;
    }
    const enum exit_code code = report_failure(ctl, refusal.name, rc, &shown, creates);
    free(with_position);
    return code;
}

/* ------------------------------------------------------------------- command */

struct txn_line {
    bool quiet;
};

static const struct option_row txn_options[] = {
    {"quiet", SETS_FLAG(struct txn_line, quiet),
     .help = "print only errors; the exit status shows whether the conditions held"},
    OPTIONS_END};

static enum exit_code cmd_txn(struct lockctl *ctl, int argc, char **argv)
{
    struct txn_file file;
    struct txn_line line = {.quiet = false};
    json_require_memory();
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (argc - optind > 1) {
        return usage_error(ctl, "expected at most one FILE");
    }
    if (argc > optind && argv[optind][0] == '{') {
        return usage_error(ctl, "give the JSON in a FILE or on standard input");
    }
    const char *path = argc > optind && strcmp(argv[optind], "-") != 0 ? argv[optind] : NULL;
    enum exit_code code = EXIT_USAGE;
    if (txn_file_read(ctl, path, &file)) {
        struct lockd_answer *answer = NULL;
        const enum lockd_rc rc = once_commit(ctl, &file.txn, &answer);
        if (rc == LOCKD_OK) {
            if (!line.quiet) {
                print_results(ctl, &file.txn, answer);
            }
            code = answer->succeeded ? EXIT_DONE : EXIT_ELSE;
        } else {
            code = report_refused(ctl, &file.txn, rc, answer);
        }
        lockd_answer_free(answer);
    }
    txn_file_free(&file);
    return code;
}

const struct command txn_command = {
    .name = "txn",
    .run = cmd_txn,
    .driver = DRIVER_THREAD,
    .options = txn_options,
    .forms = {{.operands = "[FILE | -]"}},
    .summary = "Write several nodes atomically, optionally under conditions.",
    .text =
        "FILE, or standard input, contains a JSON object with up to three lists:\n\n"
        "  if     conditions: {\"name\": NAME} with one of \"exists\": true or false,\n"
        "         \"generation\": N, \"instance\": I, \"content\": TEXT, \"locked\": true or\n"
        "         false; or just {\"held\": SEQUENCER}\n"
        "  then   operations if all conditions hold: {\"op\": OP, \"name\": NAME}, where OP\n"
        "         is put, create, delete, set_acl or get; as needed with \"content\",\n"
        "         \"kind\", \"parents\", \"sequential\", \"ttl_ms\", \"if_generation\",\n"
        "         \"if_held\", \"read\", \"write\" and \"change\"\n"
        "  else   operations if a condition doesn't hold\n\n"
        "The lists may have 128 elements in total. \"content_file\": F reads a content\n"
        "from the file F, relative to the folder of FILE. For example:\n\n"
        "  {\"if\":   [{\"name\": \"stock\", \"content\": \"1\"}],\n"
        "   \"then\": [{\"op\": \"put\", \"name\": \"stock\", \"content\": \"0\"},\n"
        "            {\"op\": \"create\", \"name\": \"sold\"}]}\n",
    .notes = "Exit status: 0 the conditions held; 80 they didn't, and \"else\" was executed; 73\n"
             "no answer came in time, so the outcome is unknown. With any other status\n"
             "nothing was executed: 65 conflict, 66 no such node, 77 denied, 79 lock lost.\n"};
