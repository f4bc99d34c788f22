/* SPDX-License-Identifier: Apache-2.0
 *
 * callbacks.h -- runs the callbacks of a simulated client, as liblockd's driver does.
 */
#ifndef TESTS_SIM_AGENTS_CALLBACKS_H
#define TESTS_SIM_AGENTS_CALLBACKS_H

#include "libclient/engine/engine.h"

/* Takes the engine's next event, and calls its callback.  Returns false if there is no
 * event. */
static inline bool callbacks_run_next(struct engine *engine)
{
    struct engine_event event;
    if (!engine_event(engine, &event)) {
        return false;
    }
    if (event.done != NULL) {
        event.done(event.context, event.answer);
    } else if (event.changed != NULL) {
        event.changed(event.context, event.session, event.state);
    } else if (event.told != NULL) {
        event.told(event.context, event.watch, event.happened);
    } else if (event.observed != NULL) {
        event.observed(event.context, event.observer, event.leader);
    } else if (event.logged != NULL) {
        event.logged(event.context, event.severity, event.text);
    }
    lockd_answer_free(event.answer);
    lockd_event_free(event.happened);
    lockd_leader_free(event.leader);
    return true;
}

#endif
