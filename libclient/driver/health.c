/* SPDX-License-Identifier: Apache-2.0
 *
 * health.c -- the functions of lockd_health(3).
 */
#include "libclient/driver/client.h"

enum lockd_rc lockd_health_async(struct lockd_client *client, int timeout_ms, lockd_done *done,
                                 void *context)
{
    const struct wire_request r = client_request(OP_CELL_STATUS, /* name= */ NULL);
    return client_execute_async(client, /* session= */ NULL, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_health(struct lockd_client *client, int timeout_ms,
                           struct lockd_answer **ret_answer)
{
    const struct wire_request r = client_request(OP_CELL_STATUS, /* name= */ NULL);
    return client_execute(client, /* session= */ NULL, &r, timeout_ms, ret_answer);
}

enum lockd_rc lockd_whoami_async(struct lockd_client *client, int timeout_ms, lockd_done *done,
                                 void *context)
{
    const struct wire_request r = client_request(OP_CLIENT_IDENTIFY, /* name= */ NULL);
    return client_execute_async(client, /* session= */ NULL, &r, timeout_ms, done, context);
}

enum lockd_rc lockd_whoami(struct lockd_client *client, int timeout_ms,
                           struct lockd_answer **ret_answer)
{
    const struct wire_request r = client_request(OP_CLIENT_IDENTIFY, /* name= */ NULL);
    return client_execute(client, /* session= */ NULL, &r, timeout_ms, ret_answer);
}
