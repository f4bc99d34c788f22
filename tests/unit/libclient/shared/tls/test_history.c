/* SPDX-License-Identifier: Apache-2.0
 *
 * Which changes of CAs and lists a replica reports as admitting refused certificates.
 */
#include "tests/unit/libclient/shared/tls/pki.h"

enum { STEPS_MAX = 4 };

struct story {
    struct {
        const char *ca, *crl;
    } steps[STEPS_MAX];
    bool is_undone, has_returned; /* After the last step. */
};

static const struct story stories[] = {
    {{{"root", "root:amy"}, {"root", "root:+old"}}, .is_undone = true},
    {{{"root", "root:amy"}, {"root", "root:ann:+old"}}, .is_undone = true},
    {{{"root", "root:amy"}, {"root", "root:+old"}, {"root", "root:ann:+old"}}, .is_undone = true},
    {{{"root", "root:amy:+old"}, {"root", "root:ann:+lockctl"}}, .is_undone = true},
    {{{"root", "root: mid:bob"}, {"root", "root: mid:+old"}}, .is_undone = true},
    {{{"root", "root:amy"}, {"root", "root:+old"}, {"root", "root:amy:ann:+old"}}, false, false},
    {{{"root", "root:+lockctl"}, {"root", "root:amy:+lockctl"}}, false, false},
    /* Another program may have pruned its list, and a lost list still applies. */
    {{{"root", "root:amy:+old"}, {"root", "root:"}}, false, false},
    {{{"root other", "root: other:eve"}, {"root other", "root:"}}, false, false},
    {{{"root other", "root: other:eve"}, {"root other", "root: other:+old"}, {"root", "root:"}},
     .is_undone = false},

    {{{"root older", NULL}, {"root", NULL}, {"root older", NULL}}, .has_returned = true},
    {{{"older root", NULL}, {"root", NULL}, {"older root", NULL}}, .has_returned = true},
    {{{"root newer", NULL}, {"root", NULL}, {"root newer", NULL}}, .has_returned = true},
    {{{"root older", NULL}, {"root", NULL}, {"older", NULL}}, .has_returned = true},
    {{{"root older", "root: older:"}, {"root", "root:"}, {"root older", "root:"}},
     .has_returned = true},
    {{{"root older", NULL}, {"root", NULL}, {"root older", NULL}, {"root", NULL}}, false, false},
    /* A rollback, a wrong file, a renewed CA, and a CA that admitted no certificate. */
    {{{"newer root", NULL}, {"root", NULL}, {"newer root", NULL}}, false, false},
    {{{"root", NULL}, {"newer", NULL}, {"root", NULL}}, false, false},
    {{{"other root", NULL}, {"other root-renewed", NULL}, {"other root", NULL}}, false, false},
    {{{"root other", "root:"}, {"root", "root:"}, {"root other", "root: other:"}}, false, false},
};

static char memory[64], cas[64], readmitted[64];

static struct tls_source *start(const char *ca, const char *crl)
{
    char error[TLS_ERROR_MAX];
    struct tls_files files = files_of("ann", ca, crl);
    snprintf(memory, sizeof memory, "%s/memory", folder);
    snprintf(cas, sizeof cas, "%s/cas", folder);
    snprintf(readmitted, sizeof readmitted, "%s/readmitted", folder);
    files.memory = memory;
    files.cas = cas;
    files.readmitted = readmitted;
    struct tls_source *source = tls_source_open(&files, /* needs= */ NULL, error);
    assert_true(source != NULL && tls_source_remember(source));
    return source;
}

static void stop_source(struct tls_source *source)
{
    tls_source_close(source);
    assert_int_equal(unlink(memory), 0);
    (void)unlink(cas);
    (void)unlink(readmitted);
}

static bool has(const struct tls_source *source, enum tls_problem kind)
{
    char text[TLS_ERROR_MAX];
    return tls_source_problem(source, kind, text) && strstr(text, readmitted) != NULL;
}

/* Changes the files while the source is open, or else between two starts. */
static struct tls_source *play(const struct story *story, bool restarts)
{
    struct tls_source *source = start(story->steps[0].ca, story->steps[0].crl);
    for (size_t i = 1; i < STEPS_MAX && story->steps[i].ca != NULL; i++) {
        if (restarts) {
            tls_source_close(source);
            source = start(story->steps[i].ca, story->steps[i].crl);
        } else {
            (void)files_of("ann", story->steps[i].ca, story->steps[i].crl);
            assert_true(tls_source_update(source, TLS_UPDATE_CHANGED));
        }
    }
    return source;
}

static struct tls_source *restart(struct tls_source *source, const struct story *story)
{
    size_t last = STEPS_MAX - 1;
    while (story->steps[last].ca == NULL) {
        last--;
    }
    tls_source_close(source);
    return start(story->steps[last].ca, story->steps[last].crl);
}

static void expect(const struct tls_source *source, const struct story *story, bool is_accepted)
{
    if (has(source, TLS_PROBLEM_UNDONE) != (story->is_undone && !is_accepted) ||
        has(source, TLS_PROBLEM_RETURNED) != (story->has_returned && !is_accepted)) {
        fail_msg("story %td, accepted %d", story - stories, is_accepted);
    }
}

static void a_warning_outlasts_restarts_until_its_file_is_deleted(void **state)
{
    (void)state;
    for (int restarts = 0; restarts < 2; restarts++) {
        EACH(story, stories)
        {
            struct tls_source *source = play(story, restarts);
            expect(source, story, /* is_accepted= */ false);
            source = restart(source, story);
            expect(source, story, /* is_accepted= */ false);
            assert_false(tls_source_update(source, TLS_UPDATE_SETTLED));
            const bool warns = story->is_undone || story->has_returned;
            assert_int_equal(unlink(readmitted) == 0, warns);
            if (!restarts) {
                assert_int_equal(tls_source_update(source, TLS_UPDATE_SETTLED), warns);
                expect(source, story, /* is_accepted= */ true);
            }
            source = restart(source, story);
            expect(source, story, /* is_accepted= */ true);
            stop_source(source);
        }
    }
}

static void accepting_an_old_list_forgets_no_dropped_ca(void **state)
{
    (void)state;
    static const struct story story = {
        .steps = {{"root older", "root:amy older:"}, {"root", "root:+old"}}};
    for (int is_running = 0; is_running < 2; is_running++) {
        struct tls_source *source = play(&story, /* restarts= */ false);
        assert_int_equal(unlink(readmitted), 0);
        assert_true(!is_running || tls_source_update(source, TLS_UPDATE_SETTLED));
        tls_source_close(source);
        source = start("root older", "root:+old older:");
        assert_true(has(source, TLS_PROBLEM_RETURNED) && !has(source, TLS_PROBLEM_UNDONE));
        stop_source(source);
    }
}

static void a_truncated_history_prevents_no_start(void **state)
{
    (void)state;
    static const struct story story = {
        .steps = {{"root older", "root:amy older:"}, {"root", "root:+old"}}};
    for (off_t size = 0; size < 1500; size += 100) {
        struct tls_source *source = play(&story, /* restarts= */ false);
        assert_true(truncate(cas, size) == 0 && truncate(readmitted, size) == 0);
        source = restart(source, &story);
        assert_false(has(source, TLS_PROBLEM_RETURNED));
        stop_source(source);
    }
}

static void a_port_without_cas_is_loaded_once(void **state)
{
    (void)state;
    struct tls_source *source = start(/* ca= */ NULL, /* crl= */ NULL);
    assert_false(tls_source_update(source, TLS_UPDATE_SETTLED));
    stop_source(source);
}

/* The size decides whether a load may run on the event loop. */
static void the_size_of_a_load_includes_the_earlier_lists(void **state)
{
    (void)state;
    const char *const saved[] = {memory, readmitted};
    EACH(path, saved)
    {
        struct tls_source *source = play(&stories[0], /* restarts= */ false);
        assert_int_equal(truncate(*path, TLS_FILE_MAX), 0);
        struct tls_load *load = tls_source_begin_update(source, TLS_UPDATE_ALWAYS);
        assert_true(tls_load_size(load) > TLS_FILE_MAX);
        (void)tls_source_end_update(source, load);
        stop_source(source);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_warning_outlasts_restarts_until_its_file_is_deleted),
        cmocka_unit_test(accepting_an_old_list_forgets_no_dropped_ca),
        cmocka_unit_test(a_truncated_history_prevents_no_start),
        cmocka_unit_test(a_port_without_cas_is_loaded_once),
        cmocka_unit_test(the_size_of_a_load_includes_the_earlier_lists),
    };
    return cmocka_run_group_tests(tests, pki_open, pki_close);
}
