/* SPDX-License-Identifier: Apache-2.0
 *
 * fail_alloc.h -- allocation failures in the client library.
 *
 * The linker redirects the simulator's calls of malloc(), calloc() and realloc() to
 * fail_alloc.c (link_args in meson.build).  One allocation fails between starve_begin() and
 * starve_end(), which must enclose only calls of the library.
 */
#ifndef TESTS_SIM_FAULTS_FAIL_ALLOC_H
#define TESTS_SIM_FAULTS_FAIL_ALLOC_H

#include <stdbool.h>
#include <stdint.h>

/* Makes the n-th allocation from now on fail, counting from 1. */
void starve_begin(uint32_t n);

/* Ends this.  Returns whether an allocation has failed. */
bool starve_end(void);

#endif
