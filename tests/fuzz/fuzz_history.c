/* SPDX-License-Identifier: Apache-2.0
 *
 * The records that lockcheck reads.  A refusal names its line.  What is accepted can be checked,
 * and each violation has a rule and a text.
 *
 * Input: the file.
 */
#include "tests/fuzz/fuzz.h"

#include "tools/check/lockcheck.h"

static void count(void *context, const struct application_violation *violation)
{
    assert(violation->rule[0] != 0 && is_message(violation->text, sizeof violation->text));
    ++*(uint32_t *)context;
}

static void check(struct recording *recording)
{
    const struct application_rules rules = {.steps_max = 2000, .overlap = true};
    struct application_verdict verdict;
    uint32_t violations = 0;
    for (uint32_t i = 0; i < recording->count; i++) {
        assert(recording->ops[i].name != NULL && recording->ops[i].start <= recording->ops[i].end);
    }
    application_check(recording->ops, recording->count, &rules, count, &violations, &verdict);
    assert(verdict.violations == violations && verdict.undecided <= verdict.names);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct recording recording = {0};
    char error[256] = "";
    FILE *file = size > 0 ? fmemopen((void *)data, size, "r") : fopen("/dev/null", "r");
    assert(file != NULL);
    if (recording_read(&recording, file, error, sizeof error)) {
        check(&recording);
    } else {
        assert(is_message(error, sizeof error) && strncmp(error, "line ", 5) == 0);
    }
    recording_free(&recording);
    fclose(file);
    return 0;
}
