/* SPDX-License-Identifier: Apache-2.0
 *
 * options.h -- completes and checks the options of a client.
 */
#ifndef LIBCLIENT_DRIVER_OPTIONS_H
#define LIBCLIENT_DRIVER_OPTIONS_H

#include "libclient/driver/connection.h"
#include "libclient/lockd.h"

/* Copies the options, fills in what the environment and the defaults provide, and checks the
 * result.  It also loads the certificates and the credential into `ret_tls`, which the caller frees
 * after LOCKD_OK.  The strings of `ret_options` are borrowed from `given` and the environment. */
enum lockd_rc client_options_load(const struct lockd_client_options *given,
                                  struct lockd_client_options *ret_options,
                                  struct connection_tls *ret_tls);

#endif
