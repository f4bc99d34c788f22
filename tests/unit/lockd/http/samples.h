/* SPDX-License-Identifier: Apache-2.0
 *
 * samples.h -- cells to draw: what their replicas report in good and bad nights.
 */
#ifndef TESTS_UNIT_LOCKD_HTTP_SAMPLES_H
#define TESTS_UNIT_LOCKD_HTTP_SAMPLES_H

#include "lockd/http/page/page.h"

struct sample {
    const char *name;
    struct page page;
};

enum { SAMPLES = 10 };

/* Valid until the process ends.  Calls overwrite nothing. */
const struct sample *samples(void);

const struct page *sample(const char *name);

#endif
